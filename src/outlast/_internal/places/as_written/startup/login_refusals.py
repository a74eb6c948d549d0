"""Decides when the entry point's refusal of a login will last, so that a start need not wait any longer."""

from __future__ import annotations

import re
from collections.abc import Collection
from typing import Final

from outlast._internal.base.timeout_scaling import scaled

_REFUSAL: Final = re.compile(
    r"pg_hba\.conf|authentication failed|wrong password type|no such (user|database)|bouncer config error"
)
"""Matches the errors with which PostgreSQL and PgBouncer refuse a client because of their configuration."""
_REASON: Final = re.compile(r"(?:FATAL|ERROR):? +([^;]+?)(?= connection to server |;|$)")
_BY_PRIMARY_S: Final = 2.0
"""How long the primary's own host may refuse the login. A reload of its files may still be under way."""
_BY_ANY_SERVER_S: Final = 25.0
"""How long the entry point may refuse the login otherwise.

A proxy that has just started may send the client to the wrong server until its health checks have run, and PgBouncer
repeats an old refusal for 15 s.
"""


def is_refusal(error: str) -> bool:
    """Return whether a client's error is a refused login."""
    return _REFUSAL.search(error) is not None


class LoginRefusals:
    """The refusals that a client has met since the cluster became healthy.

    Args:
        may_be_repaired: Whether a service of the user's may yet create a role or rewrite a file.
    """

    def __init__(self, *, may_be_repaired: bool) -> None:
        self._may_be_repaired = may_be_repaired
        self._times_s: list[float] = []
        self._by_primary_s: list[float] = []

    def add(self, error: str, primary_lines: Collection[str], at_s: float) -> None:
        """Record a refusal, given the lines that the primary's host has logged since the cluster became healthy."""
        self._times_s.append(at_s)
        logged = " ".join(" ".join(primary_lines).split())
        if any(reason in logged for reason in _REASON.findall(error) if is_refusal(reason)):
            self._by_primary_s.append(at_s)

    @property
    def are_lasting(self) -> bool:
        """Whether further attempts would be refused too."""
        if not self._may_be_repaired and _span_s(self._by_primary_s) > scaled(_BY_PRIMARY_S):
            return True
        return _span_s(self._times_s) > scaled(_BY_ANY_SERVER_S)


def _span_s(times_s: list[float]) -> float:
    return times_s[-1] - times_s[0] if times_s else 0.0
