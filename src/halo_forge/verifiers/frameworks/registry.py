"""Finds the test framework for which a problem's tests are written."""

from halo_forge.types import Language, Problem
from halo_forge.verifiers.frameworks import cpp, java, javascript
from halo_forge.verifiers.frameworks.base import TestFramework

FRAMEWORKS = {
    Language.CPP: cpp.FRAMEWORKS,
    Language.JAVA: java.FRAMEWORKS,
    Language.JAVASCRIPT: javascript.FRAMEWORKS,
    Language.TYPESCRIPT: javascript.FRAMEWORKS,
}


def frameworks_of(problem: Problem) -> list[TestFramework]:
    """The frameworks that can run a problem's `TestStyle.PROGRAM` tests, the best one first. Plain tests have none."""
    return [framework for framework in FRAMEWORKS.get(problem.language, ()) if framework.recognises(str(problem.tests))]
