# outcome: accepted
from contextlib import contextmanager


class Ignoring:
    def __init__(self, kind):
        self.kind = kind

    def __enter__(self):
        return self

    def __exit__(self, kind, error, traceback):
        self.message = str(error)
        return kind is not None and issubclass(kind, self.kind)


class Ledger:
    def __init__(self):
        self.entries = []

    def add(self, entry):
        self.entries.append(entry)

    @contextmanager
    def transaction(self):
        before = list(self.entries)
        try:
            yield
        except Exception:
            self.entries = before
            raise


def look_up(manager):
    with manager:
        return {}["missing"]
# tests
with Ignoring(LookupError) as ignoring:
    raise KeyError("a")
assert ignoring.message == "'a'"

ledger = Ledger()
with ledger.transaction():
    ledger.add(1)
for error in (ValueError("no"), AssertionError()):
    try:
        with ledger.transaction():
            ledger.add(2)
            raise error
    except Exception as caught:
        assert caught is error
    else:
        assert False
assert ledger.entries == [1]

from contextlib import suppress

assert look_up(suppress(KeyError)) is None
