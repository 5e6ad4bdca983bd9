"""Reaches a server: its address and credentials, the connection, and HTTP with retries."""
