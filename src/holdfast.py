"""Holdfast is called Outlast now. ``import holdfast`` and its documented modules forward to ``outlast``.

This is one file and not a package, so that installing it overwrites nothing of the unrelated project ``holdfast``.
Where that project is installed, Python imports its package instead of this file.
"""

from __future__ import annotations

import sys
import warnings
from collections.abc import Sequence
from importlib import import_module
from importlib.machinery import ModuleSpec
from importlib.util import find_spec
from types import CodeType, ModuleType
from typing import Any, Final

warnings.warn("holdfast is deprecated: import outlast instead", DeprecationWarning, stacklevel=2)

__path__: list[str] = []  # makes Python ask _AliasFinder for holdfast.x.y

pytest_plugins: Final = ["outlast.pytest_plugin"]
"""For ``pytest -p holdfast``."""

_MOVED: Final = {
    "api.found": "api.dsn_cluster",
    "api.make": "api.factory",
    "api.own": "api.lab_cluster",
    "cluster": "clusters",
    "faults.sql": "faults.sql_fault",
    "run.suite": "suites.suite",
    "run.suites": "suites.catalog",
    "run.webhook": "notify.webhook",
    "spec": "config",
}
"""Where a module is now, with all that is below it. Other modules have the same path below ``outlast``."""

_RENAMED: Final = {
    "Cluster": "ClusterHandle",
    "FoundCluster": "DsnCluster",
    "HoldfastError": "OutlastError",
    "Staged": "Fault",
    "Step": "TxnStep",
    "Wanted": "ClusterRequest",
    "holdfast_command": "outlast_command",
    "one": "one_row",
}
"""What a name is called now, in a module that no longer has it."""

_PROGRAM: Final = "holdfast.cli.main"


def _successor(name: str) -> str:
    """Return the module of outlast that stands for a module of holdfast."""
    path = name.partition(".")[2]
    for old, new in _MOVED.items():
        if path == old or path.startswith(f"{old}."):
            return f"outlast.{new}{path.removeprefix(old)}"
    return f"outlast.{path}" if path else "outlast"


def _names(alias: str) -> list[str]:
    """Return the public names of an alias. pytest's hooks are left out, or they would be registered twice."""
    module = import_module(_successor(alias))
    names = set(getattr(module, "__all__", None) or dir(module))
    names |= {old for old, new in _RENAMED.items() if new in names}
    return sorted(name for name in names if not name.startswith(("_", "pytest_")))


def _attribute(alias: str, name: str) -> Any:
    """Return what a name of an alias stands for. Raises AttributeError."""
    if name == "__all__":
        return _names(alias)
    module = import_module(_successor(alias))
    for candidate in (name, _RENAMED.get(name, name)):
        if hasattr(module, candidate) and (name == "__version__" or not name.startswith("__")):
            value = getattr(module, candidate)
            is_submodule = isinstance(value, ModuleType) and value.__name__ == f"{module.__name__}.{name}"
            return import_module(f"{alias}.{name}") if is_submodule else value
    raise AttributeError(f"module {alias!r} has no attribute {name!r}")


class _Alias(ModuleType):
    """A module that has the names of its successor."""

    def __getattr__(self, name: str) -> Any:
        if self.__name__ == "holdfast.pytest_plugin" and name == "pytest_plugins":
            return pytest_plugins
        if self.__name__ == _PROGRAM and name == "main":
            return import_module("outlast.cli.former_command").main
        return _attribute(self.__name__, name)

    def __dir__(self) -> list[str]:
        return _names(self.__name__)


class _ClusterAlias(_Alias):
    """``holdfast.cluster`` is both a package and the function that makes a cluster."""

    def __call__(self, *args: Any, **settings: Any) -> Any:
        return import_module("outlast").cluster(*args, **settings)


class _AliasFinder:
    """Finds and loads the modules below ``holdfast``."""

    def find_spec(self, name: str, path: Sequence[str] | None, target: object = None) -> ModuleSpec | None:
        """Return the specification of an alias, or None for a module that has no successor."""
        if path is None or not name.startswith("holdfast."):
            return None
        successor = find_spec(_successor(name))
        if successor is None:
            return None
        is_package = successor.submodule_search_locations is not None
        return ModuleSpec(name, self, is_package=is_package)  # type: ignore[arg-type]

    def create_module(self, spec: ModuleSpec) -> ModuleType:
        """Return an alias."""
        return (_ClusterAlias if spec.name == "holdfast.cluster" else _Alias)(spec.name)

    def exec_module(self, module: ModuleType) -> None:
        """Import the successor, so that its errors are raised by the import statement."""
        import_module(_successor(module.__name__))

    def get_code(self, name: str) -> CodeType:
        """Return what ``python -m`` runs."""
        target = "outlast.cli.former_command" if name == _PROGRAM else _successor(name)
        return compile(f"import runpy; runpy.run_module({target!r}, run_name='__main__')", name, "exec")


def __getattr__(name: str) -> Any:
    return _attribute("holdfast", name)


def __dir__() -> list[str]:
    return ["__version__", *_names("holdfast")]


sys.meta_path.append(_AliasFinder())
