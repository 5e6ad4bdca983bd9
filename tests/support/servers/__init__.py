"""Model servers for tests, all on loopback. `serving` is the mock that most tests use, and `real_servers` starts real ones."""
