"""Runs ``manage.py test`` quickly while a set is made. halo-forge never imports this file, and no answer is run by it.

The project's Python runs it as ``python -c TEXT manage.py ARGUMENTS``. Starting Django takes far longer than a few
tests do. So the tables are made from the models, and the repetitions of ``trials.sh`` run in forks.
"""

from __future__ import annotations

import importlib
import os
import runpy
import shutil
import sys
import threading
from typing import Any


def _skip_migrations(runner: Any, connections: Any) -> None:
    setup_databases = runner.setup_databases

    def from_models(self: Any, **options: Any) -> Any:
        for connection in connections.all():
            connection.settings_dict["TEST"]["MIGRATE"] = False
        return setup_databases(self, **options)

    runner.setup_databases = from_models


def _repeat_in_forks(runner: Any, connections: Any) -> None:
    run_suite = runner.run_suite
    report = os.environ["UNITTEST_REPORT"]

    def repeating(self: Any, suite: Any, **options: Any) -> Any:
        # A fork has no threads, and has its own copy only of a database that is in memory.
        in_memory = all(one.vendor == "sqlite" and one.is_in_memory_db() for one in connections.all())
        can_fork = in_memory and threading.active_count() == 1
        for target in os.environ.get("REPEAT_REPORTS", "").splitlines() if can_fork else ():
            if (child := os.fork()) == 0:
                try:
                    run_suite(self, suite, **options)
                finally:
                    os._exit(0)
            os.waitpid(child, 0)
            if os.path.exists(report):
                shutil.move(report, target)
        return run_suite(self, suite, **options)

    runner.run_suite = repeating


def _main() -> None:
    del sys.argv[0]  # "-c"
    sys.path[0] = os.path.dirname(os.path.abspath(sys.argv[0]))  # as for a script
    runner = importlib.import_module("django.test.runner").DiscoverRunner
    connections = importlib.import_module("django.db").connections

    _skip_migrations(runner, connections)
    _repeat_in_forks(runner, connections)
    runpy.run_path(sys.argv[0], run_name="__main__")


if __name__ == "__main__":
    _main()
