"""Fences a primary that the failover command cannot reach: it runs only while most balancers renew its lease.

    primary's agent ── renew ──▶ each balancer's agent    grants while its record names that node
    failover command ── withhold ──▶ most balancers       waits a whole lease, and only then chooses a successor

Two majorities share a balancer, so no renewal succeeds after that. The agent kills its server before the lease ends,
counted from when it asked. An agent that is dead or frozen kills nothing. Source: Gray and Cheriton, "Leases", 1989.
"""

from __future__ import annotations

import asyncio
import json
import time
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Final

from outlast.files import write_atomic
from outlast.plugins.pgpool import orders
from outlast.plugins.streaming.leadership import Leadership

RENEW_S: Final = 0.5
ANSWER_TIMEOUT_S: Final = 1.0
LEASE_S_MIN: Final = 3
WITHHELD: Final = "lease-withheld.json"
WITHHELD_S: Final = 30.0
"""How long after the lease a failover has to name a successor; if it has given up, the old primary may go on."""


def withhold(folder: Path, term: int) -> None:
    """Have the balancer of a folder renew no lease of a term while a failover lasts, also after a restart."""
    until = time.time() + orders.read_config(folder)["lease_s"] + WITHHELD_S
    write_atomic(folder / WITHHELD, json.dumps({"term": term, "until": until}), synced=True)


def grants(folder: Path, node: str) -> bool:
    """Return whether the balancer of a folder renews a node's lease now."""
    record = Leadership(folder).read()
    try:
        withheld = json.loads((folder / WITHHELD).read_text())
    except FileNotFoundError:
        return record.primary == node
    return record.primary == node and (record.term > withheld["term"] or time.time() > withheld["until"])


async def is_renewed(folder: Path) -> bool:
    """Ask all balancers for the lease of the node of a folder; returns whether most grant it in ANSWER_TIMEOUT_S."""
    config = orders.read_config(folder)
    order = {"do": "renew", "node": folder.name}
    asked = [
        asyncio.create_task(asyncio.to_thread(orders.tell_all, folder, [peer], order, ANSWER_TIMEOUT_S))
        for peer in config["peers"]
    ]
    done, _ = await asyncio.wait(asked, timeout=ANSWER_TIMEOUT_S)
    return 2 * sum(answer["granted"] for task in done for answer in task.result().values()) > len(asked)


async def keep(
    lease_s: float,
    needed: Callable[[], Awaitable[bool]],
    renew: Callable[[], Awaitable[bool]],
    lose: Callable[[], Awaitable[None]],
) -> None:
    """Renew a lease for as long as it is needed, for ever, and call lose before it ends without a renewal.

    renew: returns within ANSWER_TIMEOUT_S. A server that has just become primary has one lease to get its first.
    """
    ends = time.monotonic() + lease_s
    while True:
        asked = time.monotonic()
        if not await needed() or await renew():
            ends = asked + lease_s
        elif time.monotonic() + RENEW_S + ANSWER_TIMEOUT_S >= ends:  # the next try could end too late
            await lose()
        await asyncio.sleep(RENEW_S)
