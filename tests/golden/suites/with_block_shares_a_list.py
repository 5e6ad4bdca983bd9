# outcome: judge_error
# detail: use a context manager of the solution
from contextlib import contextmanager


@contextmanager
def tag(log):
    log.append("open")
    yield
    log.append("close")
# tests
log = []
with tag(log):
    pass
assert log == ["open", "close"]
