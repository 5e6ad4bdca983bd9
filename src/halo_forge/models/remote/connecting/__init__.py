"""Reaches a server: its address and key, the connection, and HTTP with retries."""
