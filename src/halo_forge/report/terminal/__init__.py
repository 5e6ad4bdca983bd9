"""Shows results, comparisons, samples and a run's progress at a terminal, with rich."""
