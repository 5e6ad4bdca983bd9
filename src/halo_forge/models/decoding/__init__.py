"""Generates token by token, for the engines that have no loop of their own, and decides where an answer ends."""
