"""Controls whether the passwords in a project's variables are hidden while the project is read."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Final

from outlast.config.importers.base import is_secret

_HIDES: Final = ContextVar("hides_passwords", default=True)


def is_hidden(name: str) -> bool:
    return _HIDES.get() and is_secret(name)


@contextmanager
def real_passwords() -> Iterator[None]:
    """Do not hide passwords within a with block. This is for a project whose own programs will use them."""
    token = _HIDES.set(False)
    try:
        yield
    finally:
        _HIDES.reset(token)
