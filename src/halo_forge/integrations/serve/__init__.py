"""The judge as an HTTP server (``halo-forge serve``, docs/reference/serve.md). Needs the extra ``serve``."""

from http import HTTPStatus


class Refused(Exception):
    """The request is past a limit, or is for something that no longer exists. The response gets the given status."""

    def __init__(self, status: HTTPStatus, message: str) -> None:
        super().__init__(message)
        self.status = status
