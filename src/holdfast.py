"""A compatibility alias for Outlast's former name: ``holdfast`` and its documented modules forward to ``outlast``.

This is a single file instead of a package, so that installing it overwrites no file of the unrelated project
``holdfast``. If that project is installed, Python imports its package instead of this file.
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
"""The plugins that ``pytest -p holdfast`` loads."""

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
"""Maps each moved module, including its submodules, from its path in ``holdfast`` to its path in ``outlast``.

Other paths are passed on unchanged. ``outlast.moved`` then resolves any move within ``outlast``.
"""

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
"""Maps old names to new names. An entry is used only for a module that lacks the old name."""

_PROGRAM: Final = "holdfast.cli.main"


def _successor(name: str) -> str:
    """Return the name of the ``outlast`` module that replaces a ``holdfast`` module."""
    path = name.partition(".")[2]
    for old, new in _MOVED.items():
        if path == old or path.startswith(f"{old}."):
            return f"outlast.{new}{path.removeprefix(old)}"
    return f"outlast.{path}" if path else "outlast"


def _names(alias: str) -> list[str]:
    """Return the public names of a ``holdfast`` module.

    Names that start with ``pytest_`` are left out, because pytest would register those hooks twice.
    """
    module = import_module(_successor(alias))
    names = set(getattr(module, "__all__", None) or dir(module))
    names |= {old for old, new in _RENAMED.items() if new in names}
    return sorted(name for name in names if not name.startswith(("_", "pytest_")))


def _attribute(alias: str, name: str) -> Any:
    """Return the object in ``outlast`` that replaces ``name`` in the module ``alias``. Raises AttributeError."""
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
    """A ``holdfast`` module that forwards attribute lookups to the ``outlast`` module that replaces it."""

    def __getattr__(self, name: str) -> Any:
        if self.__name__ == "holdfast.pytest_plugin" and name == "pytest_plugins":
            return pytest_plugins
        if self.__name__ == _PROGRAM and name == "main":
            return import_module("outlast._internal.compat.holdfast_command").main
        return _attribute(self.__name__, name)

    def __dir__(self) -> list[str]:
        return _names(self.__name__)


class _ClusterAlias(_Alias):
    """A callable alias, because ``holdfast.cluster`` is both a package and the function that creates a cluster."""

    def __call__(self, *args: Any, **settings: Any) -> Any:
        return import_module("outlast").cluster(*args, **settings)


class _AliasFinder:
    """An import hook that finds and loads the submodules of ``holdfast``."""

    def find_spec(self, name: str, path: Sequence[str] | None, target: object = None) -> ModuleSpec | None:
        """Return a module spec for a ``holdfast`` submodule, or None if ``outlast`` has no equivalent module."""
        if path is None or not name.startswith("holdfast."):
            return None
        successor = find_spec(_successor(name))
        if successor is None:
            return None
        is_package = successor.submodule_search_locations is not None
        return ModuleSpec(name, self, is_package=is_package)  # type: ignore[arg-type]

    def create_module(self, spec: ModuleSpec) -> ModuleType:
        """Create the alias module."""
        return (_ClusterAlias if spec.name == "holdfast.cluster" else _Alias)(spec.name)

    def exec_module(self, module: ModuleType) -> None:
        """Import the ``outlast`` module now, so that the user's import statement raises any errors."""
        import_module(_successor(module.__name__))

    def get_code(self, name: str) -> CodeType:
        """Return the code that ``python -m holdfast.NAME`` runs."""
        target = "outlast._internal.compat.holdfast_command" if name == _PROGRAM else _successor(name)
        return compile(f"import runpy; runpy.run_module({target!r}, run_name='__main__')", name, "exec")


def __getattr__(name: str) -> Any:
    return _attribute("holdfast", name)


def __dir__() -> list[str]:
    return ["__version__", *_names("holdfast")]


sys.meta_path.append(_AliasFinder())
