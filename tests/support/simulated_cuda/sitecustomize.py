"""Makes torch report the card of nvml.c in every process. Anything that really needs the driver still fails."""

import importlib.abc
import importlib.machinery
import os
import sys
from types import ModuleType, SimpleNamespace
from typing import Any


def pretend(cuda: Any) -> None:
    major, minor = divmod(int(os.environ["PRETENDED_CAPABILITY"]), 10)
    card = SimpleNamespace(
        name="Pretended GPU", major=major, minor=minor, total_memory=24 << 30, multi_processor_count=82, is_integrated=0
    )
    cuda.is_available = lambda: True
    cuda.device_count = lambda: 1
    cuda.current_device = lambda: 0
    cuda.get_device_properties = lambda device=None: card


class AfterImport(importlib.abc.MetaPathFinder):
    """Calls `pretend` once torch is imported, so that processes without torch stay quick."""

    def find_spec(self, name: str, path: Any = None, target: Any = None) -> Any:
        if name != "torch" or (spec := importlib.machinery.PathFinder.find_spec(name)) is None:
            return None
        execute = spec.loader.exec_module

        def exec_module(module: ModuleType) -> None:
            execute(module)
            pretend(module.cuda)

        spec.loader.exec_module = exec_module
        return spec


sys.meta_path.insert(0, AfterImport())
