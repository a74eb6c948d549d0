"""Decides whether Outlast may download PostgreSQL or Patroni. It does so only with the user's consent."""

from __future__ import annotations

import os
from collections.abc import Awaitable, Callable
from contextvars import ContextVar
from typing import Final

from outlast.errors import ConfigError

VARIABLE: Final = "OUTLAST_FETCH"
_YES: Final = ("1", "yes", "true", "on")
_NO: Final = ("0", "no", "false", "off")

CONFIRM: Final[ContextVar[Callable[[str], Awaitable[bool]] | None]] = ContextVar("confirm", default=None)
"""Puts a yes-or-no question to the user. The command line sets it; the Python API never asks."""


async def may_fetch(question: str) -> bool:
    """Return $OUTLAST_FETCH if it is set, else the user's answer, else False. Raises ConfigError for a bad value."""
    value = os.environ.get(VARIABLE, "")
    if value.lower() in (*_YES, *_NO):
        return value.lower() in _YES
    if value:
        raise ConfigError(f"must be yes or no, got {value!r}", key=VARIABLE)
    confirm = CONFIRM.get()
    return confirm is not None and await confirm(question)
