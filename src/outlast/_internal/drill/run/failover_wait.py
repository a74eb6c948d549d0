"""Waits for a failover without logging in to every server at every poll."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Collection, Sequence
from typing import Final

from outlast._internal.base.clock import deadline_ns, now_ns
from outlast._internal.lab.interfaces.base import HasPrimary
from outlast._internal.lab.interfaces.kept_probes import keeping_probes
from outlast._internal.results.history.history import NodeObservation

POLL_S: Final = 0.5
"""The interval between checks for a new primary.

A longer interval only delays the healing of the fault. It does not affect the measured downtime, which comes from the
clients.
"""
ASK_EVERY_S: Final = 5.0
"""How often to query the cluster even if no new primary was observed, in seconds.

This is needed because the background observations of the nodes do not cover nodes that were added during the run.
"""

Observed = Callable[[], Sequence[NodeObservation]]
"""The type of a function that returns the latest observation of each node."""


async def new_primary(
    cluster: HasPrimary, old: Collection[str], deadline: int, observed: Observed | None = None
) -> str | None:
    """Wait until a node that is not in ``old`` is the primary and return it, or return None at the deadline.

    Args:
        deadline: A monotonic time in ns.
        observed: Returns the latest observations. While they show no new primary, the cluster is queried only
            every ``ASK_EVERY_S``, which saves logins.
    """
    ask_ns = 0
    async with keeping_probes():
        while now_ns() < deadline:
            latest = () if observed is None else observed()
            if (
                not latest
                or now_ns() >= ask_ns
                or any(sample.role == "primary" and sample.node not in old for sample in latest)
            ):
                ask_ns = deadline_ns(ASK_EVERY_S)
                primary = await cluster.primary()
                if primary is not None and primary not in old:
                    return primary
            await asyncio.sleep(POLL_S)
    return None
