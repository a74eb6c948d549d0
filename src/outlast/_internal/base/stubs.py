"""Exports the names in a module's ``.pyi`` stub, and imports each when it is first used."""

from __future__ import annotations

import re
from collections.abc import Callable
from pathlib import Path


def stub_exports(module: str, file: str) -> tuple[Callable[[str], object], Callable[[], list[str]]]:
    """Return a module's ``__getattr__`` and ``__dir__``, which lazily export the names that its stub imports."""
    stub = Path(file).with_suffix(".pyi").read_text(encoding="utf-8")
    homes = {name: home for home, name in re.findall(r"(?m)^from (\S+) import [(\s]*(\w+) as ", stub)}

    def find(name: str) -> object:
        if name == "__all__":
            return list(homes)
        if name not in homes:
            raise AttributeError(f"module {module!r} has no attribute {name!r}")
        return getattr(__import__(homes[name], fromlist=[name]), name)  # the name may be a submodule

    return find, lambda: sorted(homes)
