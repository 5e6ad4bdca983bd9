"""Builds the requests of each API (`request_format`), and reads its replies (`reply`, `api_readers`)."""
