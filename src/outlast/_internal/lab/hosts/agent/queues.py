"""Manages the NFQUEUE queues that delay or corrupt packets on hosts.

Each queue has its own nftables table, which diverts packets to it. The queues that are started together,
usually those of one fault, share a worker process.

Removing a table removes its netfilter hook, and the kernel then drops every queued packet in that network namespace
(nfqnl_nf_hook_drop). No table may therefore be removed while any packet is queued on its host, and a queue is
stopped in three steps. First the queue's table is emptied ("silenced"). Then the worker releases the queued packets.
Finally, when the host's last queue has stopped, the tables are removed.
"""

from __future__ import annotations

import array
import errno
import gc
import os
import random
import socket
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from typing import Final

from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.lab.hosts.agent import syscalls
from outlast._internal.lab.hosts.agent.children import run_in_child
from outlast._internal.lab.hosts.agent.wired_host import WiredHost, is_alive
from outlast._internal.lab.net.base import Rule
from outlast._internal.lab.net.netlink import Netlink, NetlinkMessage
from outlast._internal.lab.net.queue import Damage, Handler, Queue, holding, serve
from outlast._internal.lab.net.ruleset import (
    damaged_queue,
    held_queue,
    queue_table,
    remove_queue_table,
    silence_queue_table,
)

_PROCESS: Final = "lab-queues"
_ANSWER_TIMEOUT_S: Final = 1.0


@dataclass(frozen=True, slots=True)
class QueueJob:
    """The job of one NFQUEUE queue: to delay or corrupt the packets that match a rule on one host.

    A job lasts for at most one boot of its host.

    Attributes:
        queue: The queue number.
        damages: True to corrupt the packets, False to delay them.
    """

    host: WiredHost
    queue: int
    rule: Rule
    damages: bool


def jobs(rules: Iterable[Rule], host: WiredHost) -> list[QueueJob]:
    """Return the queue jobs that the rules require on one host."""
    wanted = []
    for rule in rules:
        if host.address not in rule.destinations or set(rule.sources) == {host.address}:
            continue
        if rule.conditions.corrupt_percent:
            wanted.append(QueueJob(host, damaged_queue(rule), rule, True))
        if rule.conditions.holds and not rule.by_netem:
            wanted.append(QueueJob(host, held_queue(rule), rule, False))
    return wanted


@dataclass(frozen=True, slots=True)
class _Process:
    """A worker process, which serves the queues that were started together.

    Attributes:
        handle: The worker's pidfd.
        places: The number by which the worker identifies each job.
    """

    handle: int
    control: socket.socket
    places: Mapping[QueueJob, int]

    def tell_over(self, over: Iterable[QueueJob]) -> None:
        """Tell the worker to release the packets of these jobs and stop serving them."""
        with suppress(OSError):
            self.control.send(array.array("I", [self.places[job] for job in over]).tobytes())

    def wait_until_done(self) -> None:
        """Wait until the worker acknowledges ``tell_over``, exits, or times out."""
        with suppress(OSError):
            self.control.recv(16)

    def close(self) -> None:
        """Close the control socket, which makes the worker stop any remaining queues and exit."""
        self.control.close()
        os.close(self.handle)


class Queues:
    """The packet queues of a lab's hosts.

    Args:
        by_mac: Whether the filter rules may identify a host by its MAC address. This requires the hosts to have the
            addresses that ``ruleset.hardware_address`` returns.
    """

    def __init__(self, *, by_mac: bool = False) -> None:
        self._by_mac = by_mac
        self._serving: dict[QueueJob, _Process] = {}
        self._silenced: dict[WiredHost, list[int]] = {}  # stopped queues whose tables still exist
        self._used: list[Netlink] = []

    def start(self, wanted: Iterable[QueueJob], *, native: bool) -> None:
        """Start the jobs that are not running yet, skipping any job whose host is off.

        Raises OSError if the kernel rejects a queue or its table.

        Args:
            native: Whether to use the nftables queue expression instead of the iptables NFQUEUE target.
        """
        opened: dict[QueueJob, tuple[Queue, Netlink]] = {}
        for job in wanted:
            if job in self._serving:
                continue
            try:
                with self._filter_socket(job.host) as netlink:
                    queue = Queue(job.queue, whole=job.damages, host=job.host.process)
                    opened[job] = queue, netlink
            except OSError as error:
                if error.errno != errno.ESRCH:
                    raise
        if not opened:
            return
        process = _start_process({job: queue for job, (queue, _netlink) in opened.items()})
        for job, (_queue, netlink) in opened.items():
            self._serving[job] = process
            netlink.batch(
                queue_table(job.rule, job.host.address, job.damages, native=native, by_mac=self._by_mac)
            )
        self._close_used()

    def stop_all_but(self, wanted: Iterable[QueueJob]) -> None:
        """Stop every job that is not in ``wanted``, and release the packets that it holds."""
        keep = set(wanted)
        over = {job: self._serving.pop(job) for job in list(self._serving) if job not in keep}
        if not over:
            return
        for host in dict.fromkeys(job.host for job in over):
            mine = [job.queue for job in over if job.host == host]
            if self._send_batch(host, [silence_queue_table(queue) for queue in mine]):
                self._silenced.setdefault(host, []).extend(mine)
        processes = {id(process): process for process in over.values()}.values()
        for process in processes:
            process.tell_over(job for job, by in over.items() if by is process)
        for process in processes:
            process.wait_until_done()
            if not any(by is process for by in self._serving.values()):
                process.close()
        busy = {job.host for job in self._serving}
        for host in [host for host in self._silenced if host not in busy]:
            self._send_batch(host, [remove_queue_table(queue) for queue in self._silenced.pop(host)])
        self._close_used()

    def dead(self) -> list[QueueJob]:
        """Return the active jobs whose worker has exited although their host is still on."""
        return [job for job, by in self._serving.items() if not is_alive(by.handle) and job.host.is_on]

    def _send_batch(self, host: WiredHost, batch: list[NetlinkMessage]) -> bool:
        """Send a batch of messages to a host's packet filter.

        Returns False if the host is off, in which case its tables no longer exist.
        """
        try:
            with self._filter_socket(host) as netlink:
                netlink.batch(batch)
        except OSError as error:
            if error.errno == errno.ESRCH:
                return False
            raise
        return True

    @contextmanager
    def _filter_socket(self, host: WiredHost) -> Iterator[Netlink]:
        """Enter a host's network namespace and yield a netlink socket to its packet filter."""
        with host.network():
            netlink = Netlink()
            self._used.append(netlink)
            yield netlink

    def _close_used(self) -> None:
        """Close the netlink sockets in ``_used`` without waiting for the kernel.

        Closing the last reference to a socket blocks until the kernel has freed the removed objects, which takes 10 ms
        or more. A forked child therefore inherits the sockets and does the waiting.
        """
        if self._used and os.fork() == 0:
            run_in_child(lambda: None, [netlink.socket.fileno() for netlink in self._used])
        for netlink in self._used:
            netlink.close()
        self._used.clear()


def _start_process(queues: Mapping[QueueJob, Queue]) -> _Process:
    """Fork a worker process that serves these queues."""
    here, there = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    here.settimeout(scaled(_ANSWER_TIMEOUT_S))
    gc.freeze()  # stop the garbage collector from touching, and so copying, pages shared with the child
    pid = os.fork()
    if pid == 0:
        keep = {there.fileno(), *(queue.socket.fileno() for queue in queues.values())}
        run_in_child(lambda: _work(queues, there), keep | {job.host.process for job in queues})
    there.close()
    for queue in queues.values():
        queue.netlink.close()  # the child has its own copy
    return _Process(syscalls.pidfd_open(pid), here, {job: place for place, job in enumerate(queues)})


def _work(queues: Mapping[QueueJob, Queue], control: socket.socket) -> None:
    gc.disable()  # the worker creates no reference cycles, and a collection would delay packets
    syscalls.set_process_name(_PROCESS)
    serve({place: _handler(job, queue) for place, (job, queue) in enumerate(queues.items())}, control)


def _handler(job: QueueJob, queue: Queue) -> Handler:
    rng = random.Random(job.queue)
    return Damage(queue, rng) if job.damages else holding(queue, job.rule.conditions, rng)
