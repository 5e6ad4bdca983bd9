"""The judge as an HTTP server (``halo-forge serve``, docs/reference/serve.md). Needs the extra ``serve``."""

from http import HTTPStatus


class Refused(Exception):
    """The request exceeds a limit, or refers to something that no longer exists. `status` is the response's status."""

    def __init__(self, status: HTTPStatus, message: str) -> None:
        super().__init__(message)
        self.status = status
