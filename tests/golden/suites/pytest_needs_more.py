# outcome: judge_error
# detail: there is no scipy here
# framework: pytest
def add(a, b):
    return a + b
# tests
import scipy
from solution import add


def test_add():
    assert add(1, 1) == 2
