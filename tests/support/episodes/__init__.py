"""Scripted agents, for the tests of episodes."""
