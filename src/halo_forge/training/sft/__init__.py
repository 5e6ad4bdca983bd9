"""Supervised fine-tuning on a file of answers. `execute` trains, and `data` and `rows` read the file."""
