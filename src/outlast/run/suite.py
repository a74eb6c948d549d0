"""The released name of ``outlast.suites.suite``. That module is above this one, so it is imported on demand."""

from importlib import import_module
from typing import Any


def __getattr__(name: str) -> Any:
    if name.startswith("__"):
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    return getattr(import_module("outlast.suites.suite"), name)
