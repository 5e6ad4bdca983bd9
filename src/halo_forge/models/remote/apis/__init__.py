"""Builds requests and reads replies. Start in `base`, which says what an API has to declare.

Each API has one module: `chat`, `completions`, `responses`, `anthropic` and `ollama`. `first_format` chooses one,
`request_format` builds a body with it, and `reply` turns its events into answers. Code outside this package never asks
which API a request has.
"""
