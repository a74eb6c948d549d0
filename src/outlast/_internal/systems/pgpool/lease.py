"""A lease that Outlast adds to Pgpool-II, to fence a primary that the failover command cannot reach.

Outlast runs an agent on each server and on each Pgpool-II host (balancer). The primary runs only while a majority
of the balancers renew its lease:

- The primary's agent sends ``renew`` to each balancer's agent. A balancer grants the renewal as long as its own
  record names that node as the primary.
- The failover command sends ``withhold`` to the balancers. Once a majority has agreed, the command waits for a full
  lease period, and only then chooses a new primary.

Any two majorities share a balancer, so no renewal can succeed while the ``withhold`` lasts. The primary's agent
measures the lease from the time of its request, and kills its server before the lease expires. The fence fails if that
agent is dead or frozen.

Source: Gray and Cheriton, "Leases", 1989.
"""

from __future__ import annotations

import asyncio
import json
import time
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Final

from outlast._internal.base.files import write_atomic
from outlast._internal.systems.pgpool import agent_protocol
from outlast._internal.systems.streaming.leadership import Leadership

RENEW_S: Final = 0.5
ANSWER_TIMEOUT_S: Final = 1.0
LEASE_S_MIN: Final = 3
WITHHELD: Final = "lease-withheld.json"
WITHHELD_S: Final = 30.0
"""The seconds that a failover has, after the lease has expired, to record a new primary.

After that, the failover counts as abandoned, and the old primary's lease can be renewed again.
"""


def withhold(folder: Path, term: int) -> None:
    """Stop this Pgpool-II host from renewing the old primary's lease during a failover.

    ``term`` identifies the old primary: it is a counter that increases with each change of primary. The decision is
    written to disk, so it survives a restart.
    """
    until = time.time() + agent_protocol.read_config(folder)["lease_s"] + WITHHELD_S
    write_atomic(folder / WITHHELD, json.dumps({"term": term, "until": until}), synced=True)


def grants(folder: Path, node: str) -> bool:
    """Return whether the Pgpool-II host whose directory is ``folder`` would renew the lease of ``node`` now."""
    record = Leadership(folder).read()
    try:
        withheld = json.loads((folder / WITHHELD).read_text())
    except FileNotFoundError:
        return record.primary == node
    return record.primary == node and (record.term > withheld["term"] or time.time() > withheld["until"])


async def is_renewed(folder: Path) -> bool:
    """Ask all Pgpool-II hosts to renew this primary's lease.

    Return whether a majority grants the renewal within ``ANSWER_TIMEOUT_S``.
    """
    config = agent_protocol.read_config(folder)
    order = {"do": "renew", "node": folder.name}
    asked = [
        asyncio.create_task(
            asyncio.to_thread(agent_protocol.call_agents, folder, [peer], order, ANSWER_TIMEOUT_S)
        )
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
    """Renew a lease in an endless loop. If the renewals fail, call ``lose`` before the lease expires.

    A server that has just become the primary has one lease period to get its first renewal.

    Args:
        needed: Returns whether the server currently needs the lease.
        renew: Returns whether the lease was renewed. It must finish within ``ANSWER_TIMEOUT_S``.
    """
    ends = time.monotonic() + lease_s
    while True:
        asked = time.monotonic()
        if not await needed() or await renew():
            ends = asked + lease_s
        elif time.monotonic() + RENEW_S + ANSWER_TIMEOUT_S >= ends:  # the next try may be too late
            await lose()
        await asyncio.sleep(RENEW_S)
