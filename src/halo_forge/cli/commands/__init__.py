"""A thin module for each command: its options, its help and a call. Heavy imports wait until the command runs."""
