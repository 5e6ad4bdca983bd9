"""Compares results: which is better, by how much, and whether the difference is real.

`compare` is the entry point. `checks` finds reasons against a comparison, `statistics` has the tests and intervals,
`power` says what they can detect, and `build` combines them in a `Comparison`. `gate` has the rules of ``--require``,
and `margin` its interval. `grid` arranges results from several benchmarks in a `board` (leaderboard). `ranking`
orders the models, `odd_runs` leaves out what does not fit, and `resources` compares scores with costs.
`absent` adds the models without a score. `effort` tests the tokens, steps and cost of agents, and `causes` the causes
of failures.
A "gap" is one problem's difference in score. Nothing here prints or writes.

Limits: 5% significance and 95% intervals throughout. Differences within categories are shown but not tested.
"""

from halo_forge.comparison.board import Leaderboard
from halo_forge.comparison.entry import compare, leaderboard, side_by_side, tabulate
from halo_forge.comparison.gate import Candidate, GateOutcome, Requirement, Rule
from halo_forge.comparison.gathering import gather
from halo_forge.comparison.types import Absent, Change, Comparison, Method, Pair, Row

OFFERED = """
    absent board build causes checks cut_answers decision feedback_gain gate grid interim limited_episodes lost_samples
    margin odd_runs ranking resources selection settings statistics types
"""

__all__ = [
    "Absent",
    "Candidate",
    "Change",
    "Comparison",
    "GateOutcome",
    "Leaderboard",
    "Method",
    "Pair",
    "Requirement",
    "Row",
    "Rule",
    "compare",
    "gather",
    "leaderboard",
    "side_by_side",
    "tabulate",
]
