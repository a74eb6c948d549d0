"""Outlast's agent next to each Pgpool-II instance (balancer), for clusters with a watchdog or ``primary_lease``.

The agent maintains this balancer's copy of the leadership record, which names the current primary.

The agent renews the primary's lease, which is a time-limited permission to run. Outlast adds this lease to fence an
isolated primary (see ``lease.py``).

The agent also moves the virtual IP for the watchdog. Pgpool-II lacks the privilege to do that itself, and cannot use
sudo in a lab.
"""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Mapping, Sequence
from dataclasses import asdict
from functools import partial
from pathlib import Path
from typing import Any, Final

from outlast._internal.systems.pgpool import agent_protocol, lease, virtual_address
from outlast._internal.systems.streaming.leadership import Leadership, Record

ANSWER_TIMEOUT_S: Final = 2.0
CATCH_UP_S: Final = 1.0


def exchange(folder: Path, peers: Sequence[str]) -> list[str]:
    """Exchange the record of which node is the primary with the other balancers. Each side keeps the newer record.

    Return the addresses of the peers that responded.
    """
    leadership = Leadership(folder)
    order = {"do": "record", "record": asdict(leadership.read())}
    answers = agent_protocol.call_agents(folder, peers, order, ANSWER_TIMEOUT_S)
    for answer in answers.values():
        leadership.adopt(Record.of(answer))
    return list(answers)


async def obey(folder: Path, order: Mapping[str, Any]) -> Mapping[str, object]:
    """Execute a request and return the response. Raises OSError or ValueError on failure."""
    match what := order.get("do"):
        case "record":
            leadership = Leadership(folder)
            leadership.adopt(Record.of(order["record"]))
            return asdict(leadership.read())
        case "renew":
            return {"granted": lease.grants(folder, str(order["node"]))}
        case "withhold":
            lease.withhold(folder, int(order["term"]))
        case "address-up" | "address-down":
            virtual_address.hold(str(order["address"]), held=what == "address-up")
        case "announce":
            virtual_address.announce(str(order["address"]))
        case _:
            raise ValueError(f"unknown command {what!r}")
    return {"done": what}


async def _catch_up(folder: Path) -> None:
    """Periodically ask the other balancers which node is the primary, to learn of failovers that this one missed."""
    while peers := agent_protocol.read_config(folder)["peers"]:
        await asyncio.to_thread(exchange, folder, peers)
        await asyncio.sleep(CATCH_UP_S)


async def _serve(folder: Path) -> None:
    await asyncio.gather(agent_protocol.serve(folder, partial(obey, folder)), _catch_up(folder))


def main() -> int:
    """Run the agent. ``argv[1]`` is the host's directory."""
    asyncio.run(_serve(Path(sys.argv[1])))
    return 0
