"""Defines what a probe's timeout means for the status, the live page, the soak and the exporter.

A member that refuses a probe is down. The state of a member that does not answer in time is not known, because the
machine may only be busy. It counts as unreachable once its silence has lasted for the limit that is defined here.

A drill measures time, so its probes keep their short timeouts. They are extended only inside ``Patience.round``.
"""

from __future__ import annotations

import contextlib
import math
from collections.abc import Collection, Iterator
from contextvars import ContextVar
from dataclasses import dataclass, field
from typing import Final

from outlast._internal.base.clock import deadline_ns, now_ns, seconds_between, seconds_until
from outlast._internal.base.timeout_scaling import current_factor

SILENCE_S: Final = 5.0
"""How long a member may be silent on an idle machine. The exporter always uses this, so that load delays no alert."""

_FACTOR_COVERED: Final = 2.0
"""The slowdown of the machine for which ``SILENCE_S`` already leaves room."""

_EXPIRED_SHARE: Final = 0.9
"""A probe that fails after this share of its timeout has timed out. Each layer raises another error for that."""


def silence_limit_s() -> float:
    """Return how long a member may be silent under the machine's present load."""
    return SILENCE_S * max(1.0, current_factor() / _FACTOR_COVERED)


@dataclass(slots=True)
class _Round:
    end_ns: int
    not_awaited: frozenset[str]
    timed_out: set[str] = field(default_factory=set)


_ROUND: ContextVar[_Round | None] = ContextVar("patient_round", default=None)


class Patience:
    """Waits for slow members in successive rounds of probes.

    Attributes:
        silent: The members that did not answer in the last round. The next round does not wait for them again, so
            a frozen member delays the news about the others only once.
    """

    def __init__(self) -> None:
        self.silent: frozenset[str] = frozenset()

    @contextlib.contextmanager
    def round(self, limit_s: float, down: Collection[str] = ()) -> Iterator[None]:
        """Let the probes in the block wait until ``limit_s`` from now, except those of members known to be down."""
        current = _Round(deadline_ns(limit_s), self.silent.union(down))
        token = _ROUND.set(current)
        try:
            yield
        finally:
            _ROUND.reset(token)
            self.silent = frozenset(current.timed_out.difference(down))


@contextlib.contextmanager
def probing(member: str, timeout_s: float) -> Iterator[float]:
    """Yield the timeout that a probe must apply, and report to the current round if it expires.

    Args:
        member: The member's name, or its address.
        timeout_s: The probe's usual timeout.
    """
    current = _ROUND.get()
    if current is not None and member not in current.not_awaited:
        # libpq takes whole seconds.
        timeout_s = math.ceil(max(timeout_s, seconds_until(current.end_ns)))
    start_ns = now_ns()
    try:
        yield timeout_s
    except Exception:
        if current is not None and seconds_between(start_ns, now_ns()) >= timeout_s * _EXPIRED_SHARE:
            current.timed_out.add(member)
        raise
