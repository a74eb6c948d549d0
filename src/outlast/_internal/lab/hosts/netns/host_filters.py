"""Drops packets inside the hosts that receive them, on a kernel that cannot filter on a bridge, such as WSL2's."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import ExitStack, suppress

from outlast._internal.lab.hosts.agent.wired_host import WiredHost
from outlast._internal.lab.net.base import Rule
from outlast._internal.lab.net.netlink import Netlink
from outlast._internal.lab.net.ruleset import receiving_table, require_receiving_table


class HostFilters:
    """The receiving tables of a lab's hosts. A table lasts until its host is powered off."""

    def __init__(self) -> None:
        self._enforced: dict[WiredHost, list[Rule]] = {}
        self._interrupted: set[int] = set()

    def update(self, rules: Sequence[Rule], hosts: Sequence[WiredHost]) -> None:
        """Make each of the powered-on ``hosts`` drop what the rules require. Raises OSError."""
        self._enforced = {host: self._enforced.get(host, []) for host in hosts}
        dropping = [rule for rule in rules if rule.conditions.loss_percent]
        # Closing a socket can take 10 ms. They are closed last, so that all hosts change at nearly the same time.
        with ExitStack() as opened:
            for host in hosts:
                wanted = [rule for rule in dropping if host.address in rule.destinations]
                if wanted == self._enforced[host]:
                    continue
                with suppress(ProcessLookupError), host.network():  # it may just have been powered off
                    netlink = opened.enter_context(Netlink())
                    self._check_table(host, netlink)
                    netlink.batch(receiving_table(wanted, host.address))
                    self._enforced[host] = wanted

    def interrupted(self) -> set[int]:
        """Return the ids of the rules whose table a host has removed, as ``nft flush ruleset`` does."""
        with ExitStack() as opened:
            for host in self._enforced:
                with suppress(ProcessLookupError), host.network():
                    self._check_table(host, opened.enter_context(Netlink()))
        return self._interrupted

    def _check_table(self, host: WiredHost, netlink: Netlink) -> None:
        if not self._enforced[host]:
            return
        try:
            netlink.batch([require_receiving_table()])
        except FileNotFoundError:
            self._interrupted.update(rule.id for rule in self._enforced[host])
