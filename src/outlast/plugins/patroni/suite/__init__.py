"""Suite ``patroni``: what its manual promises, a fresh cluster for each promise. See docs/peers.md."""

from __future__ import annotations

from typing import Final

from outlast.plugins.patroni.suite import citus, copies, leadership, slots, synchronous, watchdog

TITLE: Final = "Patroni keeps the promises of its manual"
SETTINGS: Final = ("profile=fast",)
CHECKS: Final = (
    *synchronous.CHECKS,
    *leadership.CHECKS,
    *watchdog.CHECKS,
    *slots.CHECKS,
    *copies.CHECKS,
    *citus.CHECKS,
)
