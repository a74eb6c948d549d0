"""Loads a private copy of Patroni and intercepts its imports.

Nothing outside the copy is patched, so the rest of the process keeps its real clock and its own Patroni.
"""

from __future__ import annotations

import builtins
from collections.abc import Callable, Mapping, Sequence
from importlib.machinery import SourceFileLoader
from importlib.util import resolve_name
from pathlib import Path
from types import ModuleType
from typing import Any


def stand_in(**members: object) -> ModuleType:
    """Return a stub module with only these members. Accessing any other name raises AttributeError."""
    module = ModuleType("simulated")
    vars(module).update(members)
    return module


class Sandbox:
    """The modules of one copy of Patroni.

    Attributes:
        modules: The modules by name. A stub that is added before the first import replaces the real module.
        overrides: Stubs that replace a module for one importer only. The outer key is the name of the importing
            module, and the inner key is the name of the replaced module.
    """

    def __init__(self, package: Path, open_file: Callable[..., object]) -> None:
        self._package = package
        self._builtins = {**vars(builtins), "__import__": self._import, "open": open_file}
        self.modules: dict[str, Any] = {}
        self.overrides: dict[str, Mapping[str, ModuleType]] = {}

    def load(self, name: str) -> Any:
        """Return one of Patroni's modules. Raises ImportError."""
        if name in self.modules:
            return self.modules[name]
        parent = name.rpartition(".")[0]
        if parent:
            self.load(parent)
        if name not in self.modules:  # loading the parent package may have imported the module
            self._execute(name)
        return self.modules[name]

    def has(self, name: str) -> bool:
        """Return whether this version of Patroni has a module."""
        return self._source(name) is not None

    def _source(self, name: str) -> Path | None:
        path = self._package.joinpath(*name.split(".")[1:])
        return next(
            (file for file in (path / "__init__.py", path.with_suffix(".py")) if file.is_file()), None
        )

    def _execute(self, name: str) -> None:
        source = self._source(name)
        if source is None:
            raise ImportError(f"{self._package} has no module {name}")
        module = self.modules[name] = ModuleType(name)
        package = name if source.name == "__init__.py" else name.rpartition(".")[0]
        vars(module).update(__builtins__=self._builtins, __file__=str(source), __package__=package)
        SourceFileLoader(name, str(source)).exec_module(module)

    def _import(
        self,
        name: str,
        importer: Mapping[str, Any] | None = None,
        _locals: object = None,
        wanted: Sequence[str] | None = (),
        level: int = 0,
    ) -> Any:
        importer = importer or {}
        if level:
            name = resolve_name("." * level + name, importer["__package__"])
        top = name.partition(".")[0]
        if top != "patroni":
            own = self.overrides.get(importer.get("__name__", ""), {})
            found = name if wanted else top
            return (
                own.get(found) or self.modules.get(found) or builtins.__import__(name, fromlist=wanted or ())
            )
        module = self.load(name)
        for member in wanted or ():
            child = f"{name}.{member}"
            if not hasattr(module, member) and (child in self.modules or self._source(child)):
                setattr(module, member, self.load(child))
        return module if wanted else self.load(top)
