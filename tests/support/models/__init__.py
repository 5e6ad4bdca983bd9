"""Small models and engines for tests, and the fixtures that make them."""
