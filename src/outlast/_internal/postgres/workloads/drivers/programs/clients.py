"""The client loop that the Python driver test programs share.

Usage: python PROGRAM documented|hardened FIRST_ID CLIENTS. In the ``hardened`` mode, a client retries an order
until it is acknowledged. In the ``documented`` mode, it tries each order once.
"""

import itertools
import os
import sys
import threading
import time
from collections.abc import Callable

HARDENED = sys.argv[1] == "hardened"
IDS = itertools.count(int(sys.argv[2]))
CLIENTS = int(sys.argv[3])
BEHIND_POOLER = "OUTLAST_POOLER" in os.environ
INSERT = "INSERT INTO outlast_orders (id, item) VALUES ({}, {})"
UPSERT = (
    "INSERT INTO outlast_orders VALUES ({}, {}, true) "
    "ON CONFLICT (id, item) WHERE keyed DO UPDATE SET keyed = true"
)
SQL = UPSERT if HARDENED else INSERT


def report(line: str) -> None:
    """Print a line with a single write, so that lines from different threads do not mix."""
    os.write(1, " ".join(line.split()).encode() + b"\n")


def attempt(place: Callable[[int], None], order: int) -> bool:
    """Try to place an order once, and return whether it was acknowledged."""
    report(f"invoke {order}")
    try:
        place(order)
    except Exception as raised:  # noqa: BLE001 - every error is a result
        error = getattr(raised, "orig", raised)  # SQLAlchemy wraps the driver's errors
        kind = getattr(error, "sqlstate", None) or type(error).__name__
        report(f"{'fail' if kind == '25006' else 'info'} {order} {kind} {error}")
        return False
    report(f"ok {order}")
    return True


def serve(place: Callable[[int], None]) -> None:
    """Place orders until the process is killed."""

    def client() -> None:
        order = next(IDS)
        while True:
            if attempt(place, order) or not HARDENED:
                order = next(IDS)
            time.sleep(0.25)

    for _ in range(CLIENTS):
        threading.Thread(target=client, daemon=True).start()
    threading.Event().wait()
