"""Finds out which token limits a server takes. Start in `request_limit`."""
