"""Models which hosts can connect to each other."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from outlast._internal.lab.net.base import Rule

_FIRST_RETRANSMISSION_S: Final = 0.2
_SILENCE_MAX_S: Final = 10.0
"""The longest simulated interval between TCP retransmissions, in seconds.

Real TCP backs off for longer. The model assumes that a packet from the peer ends the backoff within this time.
"""


class Network:
    """The simulated network, described by its disconnected hosts and active partitions.

    Attributes:
        unplugged: The hosts that drop all packets, because they are powered off or frozen.
        partitions: The rules of each active partition.
    """

    def __init__(self) -> None:
        self.unplugged: set[str] = set()
        self.partitions: list[Sequence[Rule]] = []

    def connects(self, one: str, other: str, port: int) -> bool:
        """Return whether TCP works between two hosts. A partition in either direction blocks it."""
        if one == other:
            return True
        if one in self.unplugged or other in self.unplugged:
            return False
        for rules in self.partitions:
            for rule in rules:
                if (
                    (one in rule.sources and other in rule.destinations)
                    or (other in rule.sources and one in rule.destinations)
                ) and (not rule.ports or port in rule.ports):
                    return False
        return True


def retransmission_delay_s(cut_for_s: float) -> float:
    """Return how long a TCP connection stays silent after a partition heals, due to exponential backoff."""
    sent_s = _FIRST_RETRANSMISSION_S
    while sent_s < cut_for_s:
        sent_s += min(sent_s + _FIRST_RETRANSMISSION_S, _SILENCE_MAX_S)
    return sent_s - cut_for_s
