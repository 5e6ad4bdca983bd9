"""Chooses the samples to learn (`select`), and turns answers and episodes into tokens (`tokenized`)."""
