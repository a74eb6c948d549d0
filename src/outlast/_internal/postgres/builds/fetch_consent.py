"""Decides whether Outlast may download PostgreSQL or Patroni. It does so only with the user's consent."""

from __future__ import annotations

import os
from collections.abc import Awaitable, Callable
from contextvars import ContextVar
from typing import Final

from outlast._internal.base.errors import ConfigError

VARIABLE: Final = "OUTLAST_FETCH"
_YES: Final = ("1", "yes", "true", "on")
_NO: Final = ("0", "no", "false", "off")

CONFIRM: Final[ContextVar[Callable[[str], Awaitable[bool]] | None]] = ContextVar("confirm", default=None)
"""The callback that asks the user a yes-or-no question. The command line sets it; the Python API never asks."""


def is_fetch_allowed() -> bool:
    """Return whether the user has allowed every download in advance."""
    return os.environ.get(VARIABLE, "").lower() in _YES


async def may_fetch(question: str) -> bool:
    """Return whether a download is allowed.

    $OUTLAST_FETCH decides if it is set. Otherwise the user is asked ``question``, and the result is False if
    there is no way to ask. Raises ConfigError if the variable has an invalid value.
    """
    value = os.environ.get(VARIABLE, "")
    if value.lower() in (*_YES, *_NO):
        return is_fetch_allowed()
    if value:
        raise ConfigError(f"must be yes or no, got {value!r}", key=VARIABLE)
    confirm = CONFIRM.get()
    return confirm is not None and await confirm(question)
