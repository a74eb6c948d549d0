"""How the workload ``drivers`` appears in a history. Its recorder and its checkers share these names."""

from __future__ import annotations

from collections.abc import Collection
from typing import Final

DRIVERS: Final = "drivers"
"""The workload's name, which is also its key in the final read.

The final read encodes each row as ``order * 2 + item - 1``, where ``item`` is 1 or 2.
"""

PREFIX: Final = "driver-"
"""The prefix that, with a setup's name, forms the function name of that setup's operations.

Each operation is one attempt to place an order, and its value is the order's ID.
"""

OWN: Final = "your-program"
HARDENED: Final = "hardened"


def must_survive(setup: str, named: Collection[str] = ()) -> bool:
    """Return whether a setup affects the verdict. The other setups only demonstrate what can go wrong.

    Args:
        named: The setups that the drill selects by their full names.
    """
    return setup in named or setup == OWN or setup.endswith(f"-{HARDENED}")
