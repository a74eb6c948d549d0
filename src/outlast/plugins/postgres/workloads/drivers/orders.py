"""How the workload ``drivers`` appears in a history. Its recorder and its checkers share these names."""

from __future__ import annotations

from collections.abc import Collection
from typing import Final

DRIVERS: Final = "drivers"
"""The workload, and its key in the final read: one value per row, ``order * 2 + item - 1``, items being 1 and 2."""

PREFIX: Final = "driver-"
"""Followed by a set-up's name, the function of an op: one attempt to place the order that is its value."""

OWN: Final = "your-program"
HARDENED: Final = "hardened"


def must_survive(setup: str, named: Collection[str] = ()) -> bool:
    """Return whether a set-up decides the verdict. The others are there to show what goes wrong.

    named: the set-ups that the drill asks for by their full name.
    """
    return setup in named or setup == OWN or setup.endswith(f"-{HARDENED}")
