"""The extensions that the manual of 0.3.0 showed, kept word for word in ``released/extending``."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from types import ModuleType
from typing import Any


@contextmanager
def released_extension(kind: str) -> Iterator[Any]:
    """Run the code of one page, and yield it as a module."""
    path = Path(__file__).with_name("released") / "extending" / f"{kind}.txt"
    module = sys.modules[f"released_{kind}"] = ModuleType(f"released_{kind}")
    try:
        exec(compile(path.read_text(encoding="utf-8"), str(path), "exec"), module.__dict__)
        yield module
    finally:
        del sys.modules[module.__name__]
