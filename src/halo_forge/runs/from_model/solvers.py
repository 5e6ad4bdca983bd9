"""Chooses the solver of a run. To add one, write a `halo_forge.solvers.base.Solver`, and add a line to `SOLVERS`."""

from __future__ import annotations

from collections.abc import Callable, Mapping

from halo_forge.runs.from_model.agent import agent_solver, program_solver
from halo_forge.runs.spec import RunSpec
from halo_forge.solvers.base import Solver
from halo_forge.solvers.single import SingleTurnSolver
from halo_forge.types.events import Listener

SOLVERS: Mapping[str, Callable[[RunSpec, Listener], Solver | None]] = {
    "agent program": program_solver,
    "agent": agent_solver,
    "single turn": lambda spec, listener: SingleTurnSolver(),
}
"""Each function returns its solver, or ``None`` if the run does not ask for it. The first one returned is used."""


def choose_solver(spec: RunSpec, listener: Listener) -> Solver:
    """The solver that the settings ask for. Raises `UserError` if it does not suit them."""
    candidates = (make_solver(spec, listener) for make_solver in SOLVERS.values())
    return next(solver for solver in candidates if solver is not None)
