"""Delays or corrupts packets in user space. The kernel queues each packet and waits for a verdict (NFQUEUE).

A queue is in the receiving host's namespace, at the prerouting hook. Packets that wait there do not fill their
sender's socket buffer. To delay a packet, only its id is needed and not its payload. A verdict is a few bytes, and
one batch verdict releases every packet up to an id.

The kernel lets new packets pass if this process has died (bypass) or is too slow (fail open). Sources:
linux/netfilter/nfnetlink_queue.h, libnetfilter_queue.
"""

from __future__ import annotations

import array
import contextlib
import heapq
import random
import select
import socket
import struct
import time
from abc import ABC, abstractmethod
from collections import deque
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from outlast._internal.lab.net.base import Conditions
from outlast._internal.lab.net.netlink import (
    HEADER,
    NLM_F_REQUEST,
    Netlink,
    NetlinkMessage,
    attribute,
    number,
)

_SUBSYSTEM: Final = 3
_PACKET, _VERDICT, _CONFIG, _VERDICT_BATCH = 0, 1, 2, 3
_CFG_COMMAND, _CFG_PARAMS, _CFG_MAXLEN, _CFG_MASK, _CFG_FLAGS = 1, 2, 3, 4, 5
_BIND: Final = 1
_COPY_META, _COPY_PACKET = 1, 2
_FLAG_FAIL_OPEN, _FLAG_GSO = 1, 4
_ATTR_VERDICT_HEADER, _ATTR_PAYLOAD = 2, 10
_ACCEPT: Final = 1
_AF_UNSPEC: Final = 0
_SOL_NETLINK, _NETLINK_NO_ENOBUFS = 270, 5
_SO_RCVBUFFORCE: Final = 33

_PACKETS_MAX: Final = 1_000_000
_BUFFER_BYTES: Final = 64 * 1024 * 1024
_BURST: Final = 256  # the most packets to read at once, so that due packets are released on time
_STRAGGLERS_S: Final = 0.003
_LAST_ID: Final = 0x7FFFFFFF
# The offset of the packet id in a queue message: after the netlink header, the family header and the first
# attribute's header.
_ID_PLACE: Final = HEADER.size + 4 + 4
_ATTRIBUTES_PLACE: Final = HEADER.size + 4
_packet_id = struct.Struct(">I").unpack_from


class Queue:
    """An NFQUEUE queue in the current network namespace.

    Args:
        whole: Whether to receive each packet's full contents instead of only its id. Large packets are then split
            into the segments that would go on the wire.
        host: A pidfd of the init process of the lab host that receives the packets. ``serve`` closes the queue when
            that process exits, because the queue's socket would otherwise keep the host's network namespace alive.
    """

    def __init__(self, queue: int, *, whole: bool, host: int | None = None) -> None:
        self.number = queue
        self.host = host
        self.netlink = Netlink()
        self.socket = self.netlink.socket
        with contextlib.suppress(OSError):
            self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, _BUFFER_BYTES)
            # Force a buffer larger than the system-wide limit. This fails for an unprivileged user, who keeps the
            # size from the previous call, capped at that limit.
            self.socket.setsockopt(socket.SOL_SOCKET, _SO_RCVBUFFORCE, _BUFFER_BYTES)
        self.socket.setsockopt(_SOL_NETLINK, _NETLINK_NO_ENOBUFS, 1)
        copy = (0xFFFF, _COPY_PACKET) if whole else (0, _COPY_META)
        flags = _FLAG_FAIL_OPEN | (0 if whole else _FLAG_GSO)
        self._configure(attribute(_CFG_COMMAND, struct.pack(">BBH", _BIND, 0, _AF_UNSPEC)))
        self._configure(attribute(_CFG_PARAMS, struct.pack(">IB", *copy)))
        self._configure(number(_CFG_FLAGS, flags) + number(_CFG_MASK, _FLAG_FAIL_OPEN | _FLAG_GSO))
        self._configure(number(_CFG_MAXLEN, _PACKETS_MAX))
        self.socket.setblocking(False)

    def _configure(self, body: bytes) -> None:
        self.netlink.request(NetlinkMessage(_SUBSYSTEM, _CONFIG, _AF_UNSPEC, body, resource=self.number))

    def waiting(self) -> Iterator[bytes]:
        """Yield the messages that the kernel has queued, up to ``_BURST`` of them, without blocking."""
        receive = self.socket.recv
        for _ in range(_BURST):
            try:
                yield receive(65536 + 512)
            except BlockingIOError:
                return

    def release_up_to(self, packet: int) -> None:
        """Accept every packet up to and including this id."""
        self.socket.send(self._answer(_VERDICT_BATCH, packet))

    def release(self, packets: list[int]) -> None:
        """Accept these packets, in the given order."""
        for start in range(0, len(packets), _BURST):
            self.socket.send(
                b"".join(self._answer(_VERDICT, packet) for packet in packets[start : start + _BURST])
            )

    def replace(self, packet: int, payload: bytes) -> None:
        """Accept a packet with its contents replaced by ``payload``."""
        self.socket.send(self._answer(_VERDICT, packet, attribute(_ATTR_PAYLOAD, payload)))

    def _answer(self, kind: int, packet: int, more: bytes = b"") -> bytes:
        body = attribute(_ATTR_VERDICT_HEADER, struct.pack(">II", _ACCEPT, packet)) + more
        return NetlinkMessage(_SUBSYSTEM, kind, _AF_UNSPEC, body, resource=self.number).encode(
            0, NLM_F_REQUEST
        )


class SmoothJitter:
    """A random delay that varies smoothly, so that jitter does not reorder packets.

    The delay is interpolated linearly between points drawn uniformly from delay ± jitter. Consecutive points are
    2 × jitter apart in time, and their values differ by at most 2 × jitter. The delay thus never falls faster than
    time advances. Packets therefore keep their order, while the delay is still spread symmetrically around its mean.
    """

    def __init__(self, delay_ns: int, jitter_ns: int, rng: random.Random) -> None:
        self._delay = delay_ns
        self._jitter = jitter_ns
        self._rng = rng
        self._from = self._to = delay_ns
        self._from_at = 0
        self._to_at = 0

    def delay_ns(self, now_ns: int) -> int:
        """Return the delay at this time. ``now_ns`` must never decrease between calls."""
        if not self._jitter:
            return self._delay
        while now_ns >= self._to_at:
            # After an idle period, resume near the current time. The jump cannot reorder packets, because the delay
            # falls by no more than the time that has passed.
            self._from, self._from_at = self._to, max(self._to_at, now_ns - 2 * self._jitter)
            self._to = self._delay + self._rng.randint(-self._jitter, self._jitter)
            self._to_at = self._from_at + 2 * self._jitter
            if self._to_at <= now_ns:
                self._to_at = now_ns + 1
        share = (now_ns - self._from_at) / (self._to_at - self._from_at)
        return max(0, int(self._from + (self._to - self._from) * share))


class Handler(ABC):
    """Processes the packets of one queue."""

    def __init__(self, queue: Queue) -> None:
        self.queue = queue

    @property
    @abstractmethod
    def due_ns(self) -> int | None:
        """The monotonic time at which the next packet must be released, or None if no packet is held."""

    @abstractmethod
    def take(self) -> None:
        """Read the packets that are waiting in the queue."""

    @abstractmethod
    def release(self, now_ns: int) -> None:
        """Release the packets that are due."""


class HoldInOrder(Handler):
    """Delays packets without reordering them.

    Their release times never decrease, so one batch message to the kernel releases all packets that are due.
    """

    def __init__(self, queue: Queue, conditions: Conditions, rng: random.Random) -> None:
        super().__init__(queue)
        self._held: deque[tuple[int, int]] = deque()  # (due time in ns, packet id)
        self._wander = SmoothJitter(int(conditions.delay_ms * 1e6), int(conditions.jitter_ms * 1e6), rng)

    @property
    def due_ns(self) -> int | None:
        """The due time of the oldest held packet."""
        return self._held[0][0] if self._held else None

    def take(self) -> None:
        """Read the waiting packets and assign each a due time."""
        clock, delay, hold = time.monotonic_ns, self._wander.delay_ns, self._held.append
        for raw in self.queue.waiting():
            now = clock()
            hold((now + delay(now), _packet_id(raw, _ID_PLACE)[0]))

    def release(self, now_ns: int) -> None:
        """Release all packets that are due, with one batch message to the kernel."""
        newest = None
        while self._held and self._held[0][0] <= now_ns:
            newest = self._held.popleft()[1]
        if newest is not None:
            self.queue.release_up_to(newest)


class HoldInAnyOrder(Handler):
    """Delays each packet by an independent random time, which can reorder packets."""

    def __init__(self, queue: Queue, conditions: Conditions, rng: random.Random) -> None:
        super().__init__(queue)
        self._held: list[tuple[int, int]] = []
        self._delay, self._jitter = int(conditions.delay_ms * 1e6), int(conditions.jitter_ms * 1e6)
        self._rng = rng

    @property
    def due_ns(self) -> int | None:
        """The earliest due time of any held packet."""
        return self._held[0][0] if self._held else None

    def take(self) -> None:
        """Read the waiting packets and assign each a random due time."""
        for raw in self.queue.waiting():
            delay = max(0, self._delay + self._rng.randint(-self._jitter, self._jitter))
            heapq.heappush(self._held, (time.monotonic_ns() + delay, _packet_id(raw, _ID_PLACE)[0]))

    def release(self, now_ns: int) -> None:
        """Release the packets that are due, in order of their due times."""
        ready = []
        while self._held and self._held[0][0] <= now_ns:
            ready.append(heapq.heappop(self._held)[1])
        self.queue.release(ready)


class Damage(Handler):
    """Flips one bit in each packet, without updating its checksums."""

    due_ns = None

    def __init__(self, queue: Queue, rng: random.Random) -> None:
        super().__init__(queue)
        self._rng = rng

    def take(self) -> None:
        """Corrupt each waiting packet and release it immediately."""
        for raw in self.queue.waiting():
            self.queue.replace(_packet_id(raw, _ID_PLACE)[0], flip_a_bit(_payload(raw), self._rng))

    def release(self, now_ns: int) -> None:
        """Do nothing: this handler never holds a packet."""


def holding(queue: Queue, conditions: Conditions, rng: random.Random) -> Handler:
    """Return the handler that delays a queue's packets according to ``conditions``."""
    return (HoldInAnyOrder if conditions.reorder else HoldInOrder)(queue, conditions, rng)


def serve(handlers: Mapping[int, Handler], control: socket.socket) -> None:
    """Serve queues until all of them have been stopped.

    A queue also stops when its host's init exits, because its socket would otherwise keep the host's
    namespace alive.

    Args:
        handlers: The handlers, keyed by the numbers that ``control`` uses for them.
        control: A socket that receives the numbers of the handlers to stop, as 32-bit integers. Those
            handlers' packets are released, and then ``done`` is sent in reply. Closing the other end stops
            all handlers.
    """
    live = dict(handlers)
    while live:
        files = {handler.queue.socket: handler for handler in live.values()}
        hosts = {
            handler.queue.host: place for place, handler in live.items() if handler.queue.host is not None
        }
        watched: list[socket.socket | int] = [control, *files, *hosts]
        readable: list[socket.socket | int] = []
        while control not in readable and not any(file in hosts for file in readable):
            for file in readable:
                files[file].take()  # type: ignore[index]
            now = time.monotonic_ns()
            due_ns = None
            for handler in live.values():
                handler.release(now)
                due = handler.due_ns
                if due is not None and (due_ns is None or due < due_ns):
                    due_ns = due
            # Use select(2), because its timeout has microsecond resolution.
            timeout_s = None if due_ns is None else max(0.0, (due_ns - time.monotonic_ns()) / 1e9)
            readable, _, _ = select.select(watched, [], [], timeout_s)
        gone = {place for place, handler in live.items() if handler.queue.host in readable}
        over: set[int] = set()
        if control in readable:
            raw = control.recv(65536)
            over = set(array.array("I", raw)) & set(live) if raw else set(live)
            release_all([live[place].queue for place in over - gone])
            with contextlib.suppress(OSError):
                control.send(b"done")
        for place in gone | over:
            live.pop(place).queue.netlink.close()


def release_all(queues: Sequence[Queue]) -> None:
    """Release all queued packets, including any that arrive just after the queues' firewall rules were removed."""
    until = time.monotonic() + _STRAGGLERS_S
    while True:
        for queue in queues:
            for _ in queue.waiting():
                pass
            queue.release_up_to(_LAST_ID)
        left_s = until - time.monotonic()
        if left_s <= 0:
            return
        select.select([queue.socket for queue in queues], [], [], left_s)


def flip_a_bit(packet: bytes, rng: random.Random) -> bytes:
    """Return an IPv4 packet with one random bit flipped after its IP header.

    A packet that has no payload is returned unchanged.
    """
    start = (packet[0] & 0x0F) * 4
    if len(packet) <= start:
        return packet
    place = rng.randrange(start, len(packet))
    return packet[:place] + bytes([packet[place] ^ (1 << rng.randrange(8))]) + packet[place + 1 :]


def _payload(raw: bytes) -> bytes:
    """Extract the packet from a kernel queue message."""
    place = _ATTRIBUTES_PLACE
    while place + 4 <= len(raw):
        length, kind = struct.unpack_from("=HH", raw, place)
        if kind & 0x3FFF == _ATTR_PAYLOAD:
            return raw[place + 4 : place + length]
        place += (length + 3) & ~3
    raise ValueError("the kernel sent a packet with no payload")
