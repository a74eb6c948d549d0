"""Applies bandwidth limits and netem delays between hosts with traffic control (tc).

Each limit or delay is a class of an HTB qdisc (tc-htb(8)), either on a bridge port or on the sending host's
device. Classes are added and removed as the rules change.
"""

from __future__ import annotations

import time
from collections.abc import Mapping, Sequence
from typing import Final

from outlast._internal.lab.net.base import NETEM_DELAY_MS_MAX
from outlast._internal.lab.net.rtnetlink import RtNetlink
from outlast._internal.lab.net.ruleset import HTB_MAJOR, TrafficClass

_ROOT: Final = HTB_MAJOR << 16
_QUEUE_MS: Final = 200  # the queueing delay at a bandwidth limit when the queue is full
_PACKET_BYTES: Final = 1514
_PACKET_BITS: Final = _PACKET_BYTES * 8
_QUANTUM_BYTES: Final = 60_000
_QUEUE_PACKETS_MIN: Final = 10
_DRAIN_S: Final = 2 * NETEM_DELAY_MS_MAX / 1000


class Bandwidth:
    """Manages the HTB classes of each network device."""

    def __init__(self, route: RtNetlink) -> None:
        self._route = route
        self._classes: dict[int, dict[int, TrafficClass]] = {}
        # The class of a healed delay is kept until its queued packets have left. This maps (device index, class minor
        # number) to the monotonic time, in seconds, at which the class may be removed.
        self._drained_at: dict[tuple[int, int], float] = {}

    def make(self, classes: Sequence[TrafficClass], ports: Mapping[str, int]) -> None:
        """Make the devices' HTB classes match ``classes``, but keep old delay classes that may still hold packets.

        Args:
            ports: The index of the device to use for each destination address. Classes for other destinations
                are skipped.
        """
        wanted: dict[int, dict[int, TrafficClass]] = {}
        for share in classes:
            if share.destination in ports:
                wanted.setdefault(ports[share.destination], {})[share.minor] = share
        living = set(ports.values())
        self._keep_draining(wanted, living)
        for device in [device for device in self._classes if device not in wanted]:
            del self._classes[device]
            if device in living:
                self._route.remove_queue(device, _ROOT)
        for device, mine in wanted.items():
            there = self._classes.get(device)
            if there is None:
                # Packets that no rule assigns to a class pass through without delay.
                self._route.add_htb(device, _ROOT)
                there = self._classes[device] = {}
            for minor in [minor for minor in there if minor not in mine]:
                self._route.remove_htb_class(device, _ROOT | minor, _ROOT)
                del there[minor]
            for minor, share in mine.items():
                if minor not in there:
                    self._add(device, share)
                    there[minor] = share

    def _keep_draining(self, wanted: dict[int, dict[int, TrafficClass]], living: set[int]) -> None:
        """Add the class of each healed delay to ``wanted`` while the class may still hold packets.

        Removing a class would drop the packets in it, so a class is kept until it has drained. No new packets
        enter a draining class. A later rule change removes the class, unless its device disappears first.
        """
        now, before, self._drained_at = time.monotonic(), self._drained_at, {}
        for device in living & self._classes.keys():
            for minor, share in self._classes[device].items():
                until = before.get((device, minor), now + _DRAIN_S)
                if share.conditions.suits_netem and minor not in wanted.get(device, ()) and now < until:
                    wanted.setdefault(device, {})[minor] = share
                    self._drained_at[device, minor] = until

    def _add(self, device: int, share: TrafficClass) -> None:
        handle, asked = _ROOT | share.minor, share.conditions
        if asked.suits_netem:
            self._route.add_delay_class(
                device, handle, _ROOT, delay_ms=asked.delay_ms, jitter_ms=asked.jitter_ms
            )
            return
        rate = asked.rate_kbit * 1000 // 8
        self._route.add_htb_class(
            device, handle, _ROOT, rate=rate, quantum=_QUANTUM_BYTES, burst=_PACKET_BYTES
        )
        limit = max(_QUEUE_PACKETS_MIN, asked.rate_kbit * _QUEUE_MS // _PACKET_BITS)
        self._route.add_pfifo(device, handle, limit)
