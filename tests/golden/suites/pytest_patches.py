# outcome: accepted
# passed: 2/2
# framework: pytest
from random import randint


def roll():
    return randint(1, 6) + 1
# tests
from unittest.mock import patch

import solution


def test_name_of_the_solution(monkeypatch):
    with patch("solution.randint", return_value=3) as randint:
        assert solution.roll() == 4
    randint.assert_called_once_with(1, 6)
    monkeypatch.setattr(solution, "randint", lambda low, high: high)
    assert solution.roll() == 7


def test_is_as_it_was():
    assert 2 <= solution.roll() <= 7
