"""Re-exports the comparison functions, so that imports written for earlier releases keep working.

Importing this module shadows the function `halo_forge.compare`, so the module is made callable like that function.
"""

import sys
from types import ModuleType
from typing import Any

from halo_forge import api
from halo_forge.comparison.build import build_comparison as compare
from halo_forge.comparison.checks import obstacles, remarks, setting_differences

__all__ = ["compare", "obstacles", "remarks", "setting_differences"]


class _Callable(ModuleType):
    def __call__(self, *results: Any, **keywords: Any) -> Any:
        return api.compare(*results, **keywords)


sys.modules[__name__].__class__ = _Callable
