"""The names under which the ``drivers`` workload appears in a history, shared by its recorder and its checkers."""

from __future__ import annotations

from collections.abc import Collection
from typing import Final

DRIVERS: Final = "drivers"
"""The workload's name. It is also the key of the workload's rows in the data that is read back after a run.

Each order has two rows, and each row is stored there as the number ``order * 2 + item - 1``, where ``item`` is 1 or
2.
"""

PREFIX: Final = "driver-"
"""The prefix of the operation names in the history, which are ``driver-SETUP``.

A setup is one database driver with one configuration. Each operation is one attempt to place an order, and its
value is the order's ID.
"""

OWN: Final = "your-program"
HARDENED: Final = "hardened"


def must_survive(setup: str, named: Collection[str] = ()) -> bool:
    """Return whether a setup (one database driver with one configuration) counts towards the verdict.

    The setups that do not count only demonstrate what can go wrong.

    Args:
        named: The setups that the drill selects by their full names.
    """
    return setup in named or setup == OWN or setup.endswith(f"-{HARDENED}")
