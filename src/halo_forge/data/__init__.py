"""The commands that check a problem set (`audit`) or make one from a repository (`from_repo`)."""
