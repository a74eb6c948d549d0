"""The program beside each Pgpool-II that has peers or grants a lease.

It keeps this balancer's copy of who leads, renews the primary's lease (lease.py), and moves the virtual address when
the watchdog says so: Pgpool-II itself has no privilege for that, and a lab has no sudo.
"""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Mapping, Sequence
from dataclasses import asdict
from functools import partial
from pathlib import Path
from typing import Any, Final

from outlast.plugins.pgpool import lease, orders, virtual_address
from outlast.plugins.streaming.leadership import Leadership, Record

ANSWER_TIMEOUT_S: Final = 2.0
CATCH_UP_S: Final = 1.0


def exchange(folder: Path, peers: Sequence[str]) -> list[str]:
    """Leave the balancer of a folder and each of its peers with the newer of their records; returns who answered."""
    leadership = Leadership(folder)
    order = {"do": "record", "record": asdict(leadership.read())}
    answers = orders.tell_all(folder, peers, order, ANSWER_TIMEOUT_S)
    for answer in answers.values():
        leadership.adopt(Record.of(answer))
    return list(answers)


async def obey(folder: Path, order: Mapping[str, Any]) -> Mapping[str, object]:
    """Carry out an order and return the answer. Raises OSError, ValueError."""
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
    """Learn of failovers that this balancer has missed."""
    while peers := orders.read_config(folder)["peers"]:
        await asyncio.to_thread(exchange, folder, peers)
        await asyncio.sleep(CATCH_UP_S)


async def _serve(folder: Path) -> None:
    await asyncio.gather(orders.serve(folder, partial(obey, folder)), _catch_up(folder))


def main() -> int:
    """Serve. argv[1] is the host's folder."""
    asyncio.run(_serve(Path(sys.argv[1])))
    return 0
