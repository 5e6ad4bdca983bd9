# outcome: accepted
from contextlib import contextmanager


class Abort(Exception):
    pass


@contextmanager
def atomic():
    try:
        yield
    except Abort:
        pass
# tests
steps = []
with atomic():
    steps.append("before")
    raise Abort()
assert steps == ["before"]
