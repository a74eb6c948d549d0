"""Enforces network faults in a lab whose hosts are Linux network namespaces connected by a bridge.

The rules are applied on the bridge, on its ports, and inside the hosts.
"""

from __future__ import annotations

import errno
import os
import socket
from collections.abc import Collection, Sequence
from typing import Final

from outlast._internal.lab.hosts.agent import syscalls
from outlast._internal.lab.hosts.agent.bandwidth import Bandwidth
from outlast._internal.lab.hosts.agent.kernel_support import KernelSupport
from outlast._internal.lab.hosts.agent.probing import ProbedHost
from outlast._internal.lab.hosts.agent.queues import Queues, jobs
from outlast._internal.lab.hosts.agent.rule_table import RuleTable
from outlast._internal.lab.hosts.agent.wired_host import SEGMENTS_MAX, WiredHost
from outlast._internal.lab.hosts.netns.host_filters import HostFilters
from outlast._internal.lab.net.base import Rule
from outlast._internal.lab.net.netlink import Netlink, NetlinkMessage
from outlast._internal.lab.net.rtnetlink import RtNetlink
from outlast._internal.lab.net.ruleset import (
    bridge_table,
    class_table,
    counts_packets,
    pairs,
    port_table,
    traffic_classes,
)

_ATTEMPTS: Final = 3
_BRIDGE: Final = "the bridge"
_PORTS: Final = "its ports"


class BridgeRules(RuleTable):
    """Enforces the network rules of a lab whose hosts are Linux network namespaces.

    Args:
        route: An rtnetlink socket that was opened in the lab's network namespace.
    """

    def __init__(self, route: RtNetlink) -> None:
        super().__init__(KernelSupport(route))
        self._hosts: dict[str, WiredHost] = {}
        self._bandwidth = Bandwidth(route)
        self._queues = Queues(by_mac=True)
        self._filters = HostFilters()
        self._sent: dict[str, list[NetlinkMessage]] = {}  # the last batch sent for each of the lab's tables
        self._netlink: Netlink | None = None
        self._unbundled: set[WiredHost] = set()
        self._lives = 0

    def attached(self, name: str, address: str, pid: int, port: str, cable: int) -> None:
        """Register a host that has been connected to the bridge, and apply the active rules to it."""
        old = self._hosts.get(address)
        self._lives += 1
        self._hosts[address] = WiredHost(self._lives, name, address, syscalls.pidfd_open(pid), port, cable)
        if self._rules:
            self._update_kernel()
        if old is not None:
            self._unbundled.discard(old)
            # Close the old pidfd last. Otherwise the new pidfd could reuse its number, and the old host's number
            # would refer to the new host.
            os.close(old.process)

    def _update_kernel(self) -> None:
        """Update the kernel's configuration to match the current rules.

        A device disappears if its host is powered off during the update. In that case the update is retried.
        """
        for left in reversed(range(_ATTEMPTS)):
            try:
                self._update_once()
                return
            except OSError as error:
                if not left or error.errno not in (errno.ENODEV, errno.ENOENT):
                    raise

    def _update_once(self) -> None:
        rules = self._support.assign(self._rules.values())
        devices = {name: index for index, name in socket.if_nameindex()}
        on = [host for host in self._hosts.values() if host.port in devices and host.is_on]
        ports = {host.address: (host.port, devices[host.port]) for host in on}
        indexes = {address: index for address, (_, index) in ports.items()}
        self._bandwidth.make(traffic_classes(rules), indexes)
        self._replace_table(_PORTS, port_table(rules, ports))
        for host in on:
            self._bundle(host, rules)
        wanted = [job for host in on for job in jobs(rules, host)]
        if wanted:
            self._queues.start(wanted, native=self._support.native_queue)
        if self._support.filters_on_bridge:
            self._replace_table(_BRIDGE, bridge_table(rules, indexes))
        else:
            self._replace_table(_BRIDGE, class_table(rules, ports))
            self._filters.update(rules, on)
        self._queues.stop_all_but(wanted)

    def _replace_table(self, place: str, batch: list[NetlinkMessage]) -> None:
        """Replace a table in the lab's network namespace, unless it already has this content."""
        is_empty = len(batch) <= 2
        if self._sent.get(place, []) == ([] if is_empty else batch):
            return
        self._netlink = self._netlink or Netlink()
        self._netlink.batch(batch)
        self._sent[place] = [] if is_empty else batch

    def _bundle(self, host: WiredHost, rules: Sequence[Rule]) -> None:
        """Disable segmentation offload on a host for as long as a rule must see its packets individually."""
        single = any(
            counts_packets(rule) and any(source == host.address for source, _ in pairs(rule))
            for rule in rules
        )
        if single == (host in self._unbundled):
            return
        try:
            with host.network(), RtNetlink() as there:
                there.bundle_segments(host.cable, 1 if single else SEGMENTS_MAX)
        except OSError as error:
            if error.errno != errno.ESRCH:
                raise
            return  # the host has just been powered off
        (self._unbundled.add if single else self._unbundled.discard)(host)

    def _died(self) -> set[int]:
        return {job.rule.id for job in self._queues.dead()} | self._filters.interrupted()

    def _probed(self, addresses: Collection[str]) -> list[ProbedHost]:
        return [host for host in self._hosts.values() if host.address in addresses and host.is_on]

    def _host(self, address: str) -> WiredHost:
        if address not in self._hosts:
            raise ValueError(f"no host with address {address} has been started")
        return self._hosts[address]
