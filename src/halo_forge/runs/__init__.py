"""A run, from its settings to its result. Nothing here prints, or knows of the command line."""
