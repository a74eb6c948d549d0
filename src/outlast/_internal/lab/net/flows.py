"""Describes a machine's traffic over IPv4 and IPv6, for ``ruleset.flow_table``."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from outlast._internal.lab.net.base import Packets

PROTOCOL_NUMBERS: Final = {"tcp": 6, "udp": 17, "esp": 50}


@dataclass(frozen=True, slots=True, kw_only=True)
class Flow:
    """Some of the packets that a machine exchanges with others. An empty field matches everything.

    Attributes:
        remote: The addresses of the far end.
        local: The addresses of this end.
        protocols: Keys of ``PROTOCOL_NUMBERS``. A flow with ports must have them.
        other_ipv6: Whether the far end is instead any IPv6 address that is not in ``remote``.
    """

    remote: tuple[str, ...] = ()
    local: tuple[str, ...] = ()
    protocols: tuple[str, ...] = ()
    remote_ports: tuple[int, ...] = ()
    local_ports: tuple[int, ...] = ()
    other_ipv6: bool = False
    sent: bool = True
    received: bool = True
    packets: Packets = Packets.ALL

    def overlaps(self, other: Flow) -> bool:
        """Return whether this flow has packets of ``other``, judging only by what ``other`` states."""
        if self.other_ipv6 and not any(":" in address for address in set(other.remote) - set(self.remote)):
            return False
        fields = (
            (() if self.other_ipv6 else self.remote, other.remote),
            (self.local, other.local),
            (self.protocols, other.protocols),
            (self.remote_ports, other.remote_ports),
            (self.local_ports, other.local_ports),
        )
        return all(not wanted or any(value in wanted for value in stated) for wanted, stated in fields)
