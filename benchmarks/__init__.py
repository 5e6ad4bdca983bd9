"""Scripts that measure halo-forge itself. Run one from the root of the clone: ``python -m benchmarks.speed.table``."""

import sys
from pathlib import Path

sys.path.append(str(Path(__file__).parents[1] / "tests"))  # the scripts use the tests' mock servers and small models
