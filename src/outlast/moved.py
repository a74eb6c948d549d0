"""Keeps modules importable under the names that earlier releases gave them. The table is ``moved.txt``."""

from __future__ import annotations

import sys
from collections.abc import Iterator, Sequence
from functools import cache
from importlib import import_module
from importlib.machinery import ModuleSpec, PathFinder
from types import CodeType, ModuleType
from typing import Any

_ROOT = "outlast._internal"


@cache
def successors() -> dict[str, tuple[str, ...]]:
    """Map each old name in ``moved.txt`` to the modules that now define its contents."""
    from pathlib import Path  # imported late to keep `import outlast` fast

    lines = Path(__file__).with_suffix(".txt").read_text(encoding="utf-8").splitlines()
    rows = (line.split() for line in lines if line and not line.startswith("#"))
    return {
        f"outlast.{old}": tuple(name if "=" in name else f"{_ROOT}.{name}" for name in new)
        for old, *new in rows
    }


def _locations(old: str) -> tuple[str, ...]:
    """Return where a module's contents are now: by its own line, or else by that of its nearest package."""
    table = successors()
    if old in table:
        return table[old]
    package = old
    while package and f"{package}.*" not in table:
        package = package.rpartition(".")[0]
    if not package:
        return ()
    new = table[f"{package}.*"][0] + old.removeprefix(package)
    return (new,) if _spec(new) else ()


def _spec(module: str) -> ModuleSpec | None:
    from importlib.util import find_spec

    try:
        return find_spec(module)
    except ModuleNotFoundError:  # its parent is missing, or is not a package
        return None


def _holders(old: str) -> Iterator[object]:
    """Import and yield the modules and other objects that have an old module's names."""
    module = None
    for location in _locations(old):
        if "=" in location:
            former, _, current = location.partition("=")
            yield _alias(former, module, current)
        else:
            path, _, attribute = location.partition(":")
            module = import_module(path)
            yield getattr(module, attribute) if attribute else module


def _alias(former: str, module: object, current: str) -> object:
    """Return an object whose attribute ``former`` reads, replaces and deletes a module's attribute ``current``."""
    attribute = property(
        lambda _self: getattr(module, current),
        lambda _self, value: setattr(module, current, value),
        lambda _self: delattr(module, current),
    )
    return type("Alias", (), {former: attribute})()


class _ForwardingModule(ModuleType):
    """An old module whose names are read, replaced and deleted where they are now, so that patches take effect."""

    def __getattr__(self, name: str) -> Any:
        if name == "__all__":
            return self._exported()
        if not name.startswith("__"):
            if "__path__" in vars(self) and _locations(f"{self.__name__}.{name}"):
                return import_module(f"{self.__name__}.{name}")
            if holder := self._holder_of(name):
                return getattr(holder, name)
        raise AttributeError(f"module {self.__name__!r} has no attribute {name!r}")

    def __setattr__(self, name: str, value: object) -> None:
        is_own = name.startswith("__") or f"{self.__name__}.{name}" in sys.modules
        holder = None if is_own else self._holder_of(name)
        if holder is not None:
            setattr(holder, name, value)
        if holder is None or name in vars(self):
            super().__setattr__(name, value)

    def __delattr__(self, name: str) -> None:
        if name not in vars(self) and (holder := self._holder_of(name)):
            delattr(holder, name)
        else:
            super().__delattr__(name)

    def __dir__(self) -> list[str]:
        return sorted({*vars(self), *self._exported()})

    def _exported(self) -> list[str]:
        listings = (getattr(holder, "__all__", None) or dir(holder) for holder in _holders(self.__name__))
        return sorted({name for listing in listings for name in listing if not name.startswith("_")})

    def _holder_of(self, name: str) -> object | None:
        # The answer is kept, because unittest.mock deletes a patched name before it restores it.
        known: dict[str, object] = vars(self).setdefault("__holders__", {})
        if known.get(name) is None:
            known[name] = next((holder for holder in _holders(self.__name__) if hasattr(holder, name)), None)
        return known[name]


def keep_released_names(module: str) -> None:
    """Give a module that still exists the other names that ``moved.txt`` lists for it."""
    sys.modules[module].__class__ = _ForwardingModule


def moved_names(module: str) -> Any:
    """Return a module-level ``__getattr__`` that looks up missing names at their new locations in ``moved.txt``."""
    return _ForwardingModule(module).__getattr__


class MovedModuleFinder:
    """An import hook for old module names.

    It comes before Python's own finder. An upgrade can leave an old directory that holds only ``__pycache__``, and
    Python would import that as an empty package.

    A module that moved in one piece is the same object under both names. For a package, or a module that was
    split, the old name forwards to the new modules.
    """

    def find_spec(self, name: str, path: Sequence[str] | None, target: object = None) -> ModuleSpec | None:
        """Return a module spec for an old module name, or None for any other name."""
        if not name.startswith("outlast.") or name.startswith(_ROOT):
            return None
        on_disk = PathFinder.find_spec(name, path)
        if (on_disk and on_disk.origin) or not (locations := _locations(name)):
            return None
        new = _spec(locations[0].partition(":")[0])
        is_package = new is not None and new.submodule_search_locations is not None
        had_modules = any(old.startswith(f"{name}.") for old in successors())
        spec = ModuleSpec(name, self, is_package=is_package or had_modules)  # type: ignore[arg-type]
        spec.origin = new.origin if new else None
        spec.has_location = True
        return spec

    def create_module(self, spec: ModuleSpec) -> ModuleType:
        """Create the module that has the old name."""
        return _ForwardingModule(spec.name)

    def exec_module(self, module: ModuleType) -> None:
        """Import an old module's successor, and put it in the old module's place if it has all the names."""
        name = module.__name__
        first = next(_holders(name))
        module.__doc__ = first.__doc__
        if len(_locations(name)) == 1 and isinstance(first, ModuleType) and not hasattr(module, "__path__"):
            sys.modules[name] = first

    def get_code(self, name: str) -> CodeType:
        """Return the code that ``python -m`` runs for an old module name."""
        source = (
            f"import runpy; runpy.run_module({_locations(name)[0]!r}, run_name='__main__', alter_sys=True)"
        )
        return compile(source, name, "exec")

    def get_data(self, path: str) -> bytes:
        """Let ``pkgutil.get_data`` read an old package's data file."""
        with open(path, "rb") as file:  # noqa: PTH123
            return file.read()

    def get_resource_reader(self, name: str) -> object:
        """Let ``importlib.resources`` find an old package's data files."""
        new = import_module(_locations(name)[0])
        return new.__loader__.get_resource_reader(new.__name__)  # type: ignore[union-attr]
