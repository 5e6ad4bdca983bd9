"""Problem sets: prompts for a model, and the tests that decide whether its answers are right.

`load_problems` takes the name of a built-in set (``demo``, ``demo-train``, ``humaneval``, ``composed``,
``composed:N``), of a plug-in's set, of a benchmark or another data set on the Hugging Face hub, or the path of a file.
A name takes precedence over a file of the same name; write ``./demo`` for the file. All validation happens on loading,
so users of a `ProblemSet` need not repeat it.

Most modules of this package read one data set or format, and `halo_forge.problems.samples` reads existing samples.
Nothing here judges code or runs code from a data set.
"""

from halo_forge.problems.base import ProblemSet
from halo_forge.problems.registry import load_problems, problem_set_names

__all__ = ["ProblemSet", "load_problems", "problem_set_names"]
