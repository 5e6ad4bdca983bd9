"""The exception by which a part of the server chooses the HTTP status of its refusal."""

from http import HTTPStatus


class Refused(Exception):
    """The request is past a limit, or is for something that no longer exists."""

    def __init__(self, status: HTTPStatus, message: str) -> None:
        super().__init__(message)
        self.status = status
