"""A request handler for the standard library's HTTP server that limits the size of the headers.

The standard library's own limits allow 6 MB for each connection, before any token is checked.
"""

from __future__ import annotations

import io
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler

MAX_HEADER_BYTES = 64 * 1024


class LimitedHandler(BaseHTTPRequestHandler):
    """Refuses a request whose headers have more than `MAX_HEADER_BYTES` together. It logs no request."""

    def parse_request(self) -> bool:
        # Read the headers here, up to the limit, and let the base class parse that copy.
        stream, headers = self.rfile, bytearray()
        while (line := stream.readline(MAX_HEADER_BYTES - len(headers))).strip(b"\r\n"):
            headers += line
        is_too_large = len(headers) >= MAX_HEADER_BYTES
        self.rfile = io.BytesIO(b"" if is_too_large else headers)
        try:
            is_valid = super().parse_request()
        finally:
            self.rfile = stream
        if is_valid and is_too_large:
            self.send_error(HTTPStatus.REQUEST_HEADER_FIELDS_TOO_LARGE)
        return is_valid and not is_too_large

    def log_message(self, format: str, *args: object) -> None:
        """Log nothing, because a path may contain a token."""
