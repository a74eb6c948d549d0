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
    """Read a Compose project's passwords unmasked within a ``with`` block.

    This is needed when a lab will run the project's own configuration, whose programs log in with those passwords.
    """
    token = _HIDES.set(False)
    try:
        yield
    finally:
        _HIDES.reset(token)
