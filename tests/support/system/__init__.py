"""Asks what this machine has, and imitates other machines: containers, clusters, limits and other systems."""
