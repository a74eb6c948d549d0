"""What a command and a lab that it starts tell each other, apart from the cluster file."""

from __future__ import annotations

from contextvars import ContextVar

ONLY_OWN_CLIENTS: ContextVar[bool] = ContextVar("only_own_clients", default=False)
"""Whether new labs have only generated passwords, and only Outlast's own clients will use them."""


class SkippedStep(str):
    """A progress line about something that the lab does not start. Even a quiet command shows it."""

    __slots__ = ()
