"""Keeps modules importable under the names that earlier releases gave them. The table is ``moved.txt``."""

from __future__ import annotations

import sys
from collections.abc import Callable, Sequence
from functools import cache
from importlib import import_module
from importlib.machinery import ModuleSpec
from types import CodeType, ModuleType
from typing import Any


@cache
def successors() -> dict[str, tuple[str, ...]]:
    """Map each old module name to the modules that now define its contents."""
    from pathlib import Path  # imported late to keep `import outlast` fast

    lines = Path(__file__).with_suffix(".txt").read_text(encoding="utf-8").splitlines()
    table: dict[str, tuple[str, ...]] = {}
    for old, *new in (line.split() for line in lines if line and not line.startswith("#")):
        table[f"outlast.{old}"] = (*table.get(f"outlast.{old}", ()), *(f"outlast.{name}" for name in new))
    return table


def _holder(successor: str) -> object:
    """Import the new location of a moved module, given as ``module`` or ``module:attribute``.

    In the second form, the attribute is an object that provides the old module's names.
    """
    module, _, attribute = successor.partition(":")
    return getattr(import_module(module), attribute) if attribute else import_module(module)


def moved_names(module: str) -> Callable[[str], Any]:
    """Return a module-level ``__getattr__`` that looks up missing names at their new locations in ``moved.txt``."""

    def find(name: str) -> Any:
        if f"{module}.{name}" in successors():
            return import_module(f"{module}.{name}")
        for successor in () if name.startswith("__") else successors().get(module, ()):
            if hasattr(found := _holder(successor), name):
                return getattr(found, name)
        raise AttributeError(f"module {module!r} has no attribute {name!r}")

    return find


class MovedModuleFinder:
    """An import hook for old module names. Python consults it only after it has found no file for a module.

    A module that moved in one piece is the same object under both names. For a package, or a module that was
    split, the old name is a proxy module that forwards attribute lookups.
    """

    def find_spec(self, name: str, path: Sequence[str] | None, target: object = None) -> ModuleSpec | None:
        """Return a module spec for an old module name, or None for any other name."""
        if not name.startswith("outlast.") or name not in successors():
            return None
        is_package = any(old.startswith(f"{name}.") for old in successors())
        return ModuleSpec(name, self, is_package=is_package)  # type: ignore[arg-type]

    def create_module(self, spec: ModuleSpec) -> None:
        """Let Python create an empty module."""

    def exec_module(self, module: ModuleType) -> None:
        """Turn ``module``, an empty module with an old name, into an alias or a proxy for its replacements."""
        new = [_holder(name) for name in successors()[module.__name__]]
        if len(new) == 1 and isinstance(new[0], ModuleType) and not hasattr(module, "__path__"):
            sys.modules[module.__name__] = new[0]
            return
        names = sorted({name for successor in new for name in dir(successor) if not name.startswith("_")})
        vars(module).update(__getattr__=moved_names(module.__name__), __dir__=lambda: names, __all__=names)

    def get_code(self, name: str) -> CodeType:
        """Return the code that ``python -m`` runs for an old module name."""
        source = f"import runpy; runpy.run_module({successors()[name][0]!r}, run_name='__main__')"
        return compile(source, name, "exec")
