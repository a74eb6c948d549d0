"""How the workload ``drivers`` appears in a history. Its recorder and its checkers share these names."""

from __future__ import annotations

from collections.abc import Collection
from typing import Final

DRIVERS: Final = "drivers"
"""The workload's name and its key in the final read. A row is read as ``order * 2 + item - 1``, with item 1 or 2."""

PREFIX: Final = "driver-"
"""An operation's function is this prefix plus the setup's name. It is one attempt to place the order in its value."""

OWN: Final = "your-program"
HARDENED: Final = "hardened"


def must_survive(setup: str, named: Collection[str] = ()) -> bool:
    """Return whether a setup affects the verdict. The other setups only demonstrate what can go wrong.

    Args:
        named: The setups that the drill selects by their full names.
    """
    return setup in named or setup == OWN or setup.endswith(f"-{HARDENED}")
