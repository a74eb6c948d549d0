"""Measures delay, loss, duplication, reordering and throughput between two hosts.

A probe uses a sender socket and a receiver socket, which the caller opens in the two hosts' namespaces. It
sends one-way UDP datagrams because, unlike an echo, they measure each direction separately. Both ends read
the same monotonic clock, so the one-way delay is the arrival time minus the send time.

The functions here make blocking calls, and run in a separate process.
"""

from __future__ import annotations

import select
import socket
import struct
import time
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final

_STAMP: Final = struct.Struct("=QQ")  # the datagram's sequence number and monotonic send time in ns
_SO_TIMESTAMPNS: Final = 35
_TIMESPEC: Final = struct.Struct("@ll")
_COUNT_MAX: Final = 1_000_000
_DELAYS_MAX: Final = 5000
_QUIET_NS: Final = 5_000_000  # how long to wait for duplicates once every datagram has arrived
_BUFFER_BYTES: Final = 4 * 1024 * 1024
_HEADERS_BYTES: Final = 8 + 20 + 14  # UDP, IP and Ethernet headers, which count towards bandwidth


@dataclass(frozen=True, slots=True)
class Plan:
    """The schedule of a network measurement between two hosts.

    The sender transmits ``count`` datagrams of ``size_bytes`` each, ``interval_ns`` apart. The receiver then waits
    up to ``patience_ns`` for them to arrive.
    """

    count: int
    interval_ns: int
    patience_ns: int
    size_bytes: int


class ProbedDirection:
    """The sockets for probing one direction between two hosts, and the results so far."""

    def __init__(self, sender: socket.socket, receiver: socket.socket) -> None:
        self._sender = sender
        self.receiver = receiver
        self._target = receiver.getsockname()
        self._seen: dict[int, float] = {}
        self._duplicates = self._overtaken = 0
        self._newest = -1
        receiver.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, _BUFFER_BYTES)
        receiver.setblocking(False)

    def send(self, number: int, filling: bytes) -> None:
        """Send a datagram that contains its sequence number and send time."""
        self._sender.sendto(_STAMP.pack(number, time.monotonic_ns()) + filling, self._target)

    def take(self) -> None:
        """Read and record all datagrams that have arrived."""
        while True:
            try:
                raw = self.receiver.recv(65536)
            except BlockingIOError:
                return
            if len(raw) < _STAMP.size:
                continue
            number, sent_ns = _STAMP.unpack_from(raw)
            if number in self._seen:
                self._duplicates += 1
                continue
            self._overtaken += number < self._newest
            self._newest = max(self._newest, number)
            self._seen[number] = (time.monotonic_ns() - sent_ns) / 1e6

    def has_all(self, count: int) -> bool:
        """Return whether ``count`` distinct datagrams have arrived."""
        return len(self._seen) == count

    def found(self, sent: int) -> dict[str, object]:
        """Return the fields of a ``Measurement`` that can be computed from the received datagrams."""
        return {
            "sent": sent,
            "received": len(self._seen),
            "duplicates": self._duplicates,
            "overtaken": self._overtaken,
            "delays_ms": [round(delay, 4) for delay in some(list(self._seen.values()))],
        }


def measure(ways: Sequence[ProbedDirection], plan: Plan) -> None:
    """Send the planned datagrams in all the given directions concurrently, and wait for them to arrive."""
    if not 0 < plan.count <= _COUNT_MAX:
        raise ValueError(f"count must be from 1 to {_COUNT_MAX}, got {plan.count}")
    filling = b"\0" * max(0, plan.size_bytes - _STAMP.size)
    poll = select.poll()
    for way in ways:
        poll.register(way.receiver, select.POLLIN)
    started = now = time.monotonic_ns()
    sent = 0
    until = last_ns = quiet_until = 0
    while True:
        while sent < plan.count and now >= started + sent * plan.interval_ns:
            for way in ways:
                way.send(sent, filling)
            sent += 1
            now = last_ns = time.monotonic_ns()
        if sent < plan.count:
            until = started + sent * plan.interval_ns
        else:
            until = min(last_ns + plan.patience_ns, quiet_until or 1 << 62)
        poll.poll(max(0, -(-(until - now) // 1_000_000)))
        now = time.monotonic_ns()
        for way in ways:
            way.take()
        if sent == plan.count and now >= until:
            return
        if not quiet_until and all(way.has_all(plan.count) for way in ways):
            quiet_until = now + _QUIET_NS


def some(delays: list[float]) -> list[float]:
    """Return the delays, or an evenly spaced sample of them if there are too many to fit in a reply."""
    step = -(-len(delays) // _DELAYS_MAX)
    return delays[::step] if step > 1 else delays


def measure_rate(
    sender: socket.socket, receiver: socket.socket, duration_ns: int, size_bytes: int
) -> dict[str, object]:
    """Send datagrams as fast as possible for ``duration_ns``, and measure the rate at which they arrive.

    The rate is measured only over the second half of that time, when the buffers on the path have filled up.
    """
    receiver.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, _BUFFER_BYTES)
    # Use the kernel's arrival timestamps. Otherwise, if this process had to wait for a CPU, it would read its
    # backlog in a burst and overestimate the rate.
    receiver.setsockopt(socket.SOL_SOCKET, _SO_TIMESTAMPNS, 1)
    wall_offset_ns = time.time_ns() - time.monotonic_ns()
    receiver.setblocking(False)
    sender.setblocking(False)
    target = receiver.getsockname()
    payload = b"\0" * size_bytes
    started = time.monotonic_ns()
    half, end = started + duration_ns // 2, started + duration_ns
    sent = received = counted = 0
    first = last = 0
    poll = select.poll()
    poll.register(receiver, select.POLLIN)
    while (now := time.monotonic_ns()) < end:
        try:
            sender.sendto(payload, target)
            sent += 1
        except BlockingIOError:
            poll.poll(1)
        while True:
            try:
                _data, ancillary, _flags, _peer = receiver.recvmsg(1, socket.CMSG_SPACE(_TIMESPEC.size))
            except BlockingIOError:
                break
            received += 1
            seconds, nanoseconds = _TIMESPEC.unpack(ancillary[0][2])
            now = seconds * 10**9 + nanoseconds - wall_offset_ns
            if now >= half:
                first = first or now
                counted += bool(last)
                last = now
    bits = counted * (size_bytes + _HEADERS_BYTES) * 8
    rate_kbit = bits * 1e6 / (last - first) if last > first else 0.0
    return {
        "sent": sent,
        "received": received,
        "duplicates": 0,
        "overtaken": 0,
        "delays_ms": [],
        "rate_kbit": rate_kbit,
    }


def converse(client: socket.socket, listener: socket.socket, patience_ns: int) -> dict[str, object]:
    """Time a TCP handshake, one request and response, and the server's close.

    Each socket operation has a timeout of ``patience_ns``. The time is None for a step that did not complete.
    """
    times: dict[str, object] = {"connect_ms": None, "answer_ms": None, "close_ms": None}
    patience_s = patience_ns / 1e9
    client.settimeout(patience_s)
    listener.settimeout(patience_s)
    started = time.monotonic_ns()
    try:
        client.connect(listener.getsockname())
        times["connect_ms"] = _since_ms(started)
        server, _address = listener.accept()
    except OSError:
        return times
    with server:
        server.settimeout(patience_s)
        started = time.monotonic_ns()
        try:
            client.sendall(b"question")
            if server.recv(64):
                server.sendall(b"answer")
                if client.recv(64):
                    times["answer_ms"] = _since_ms(started)
        except OSError:
            pass  # a missing response is a valid result, and the close may still arrive
        started = time.monotonic_ns()
        server.close()
        try:
            while client.recv(64):
                pass
            times["close_ms"] = _since_ms(started)
        except OSError:
            pass
    return times


def _since_ms(started_ns: int) -> float:
    return round((time.monotonic_ns() - started_ns) / 1e6, 4)


def checksum_errors() -> int:
    """Return the number of UDP datagrams that this network namespace has dropped because of a bad checksum."""
    lines = [line.split() for line in Path("/proc/thread-self/net/snmp").read_text().splitlines()]
    names, values = [line for line in lines if line[0] == "Udp:"]
    return int(values[names.index("InCsumErrors")])
