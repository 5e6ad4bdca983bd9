# outcome: wrong_answer
# detail: the last call of the solution, with (20, 1), returned 0
# passed: 0/1
# framework: pytest
def add(a, b):
    return 0
# tests
from solution import add


def test_large():
    assert add(20, 1) == 21
