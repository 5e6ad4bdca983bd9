"""Fits a training to the machine, and estimates its memory, disk space and time. Start in `machine_plan`."""
