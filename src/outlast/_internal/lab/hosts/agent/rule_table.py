"""The authoritative list of a lab's network rules, and the code that applies it to the kernel.

The table lives in the lab's network helper process. A rule therefore outlives the Outlast command that applied it,
and any other process can remove the rule. The rule also applies again when a host is powered back on. The kernel's
configuration is always computed from the complete set of rules, never from a single change.
"""

from __future__ import annotations

import signal
import socket
from abc import ABC, abstractmethod
from collections.abc import Collection, Sequence
from typing import Final

from outlast._internal.lab.hosts.agent import messages, probing
from outlast._internal.lab.hosts.agent.kernel_support import KernelSupport
from outlast._internal.lab.hosts.agent.probing import ProbedHost
from outlast._internal.lab.hosts.agent.request_server import RequestServer
from outlast._internal.lab.net.base import Rule

RULES_MAX: Final = 4096


class RuleTable(ABC):
    """The active rules, by id. A subclass decides where they are enforced and how hosts are reached."""

    def __init__(self, support: KernelSupport) -> None:
        self._rules: dict[int, Rule] = {}
        self._last_id = 0
        self._support = support

    @abstractmethod
    def _update_kernel(self) -> None:
        """Update the kernel's configuration to match the current rules."""

    @abstractmethod
    def _died(self) -> set[int]:
        """Return the ids of active rules that lost their worker process or their table."""

    @abstractmethod
    def _probed(self, addresses: Collection[str]) -> Sequence[ProbedHost]:
        """Return the powered-on hosts that have one of these addresses."""

    @abstractmethod
    def _host(self, address: str) -> ProbedHost:
        """Return the host with this address. Raises ValueError if it has never been powered on."""

    def serve_on(self, server: RequestServer) -> None:
        """Register handlers for the network requests that Outlast sends through its client class, ``AgentNet``."""
        signal.signal(signal.SIGCHLD, signal.SIG_IGN)  # let the kernel reap probe and worker processes
        server.handlers |= {
            "net_plan": lambda message, _fds, _caller: self._plan(message),
            "net_apply": lambda message, _fds, _caller: self._apply(message),
            "net_heal": lambda message, _fds, _caller: self._heal(message),
            "net_active": lambda _message, _fds, _caller: {
                "rules": [rule.to_document() for rule in self._rules.values()]
            },
            "net_mechanisms": lambda _message, _fds, _caller: self._support.to_document(),
            "net_probe": self._probe,
            "net_connections": self._connections,
        }

    # Handlers that change the rules

    def _plan(self, message: messages.Message) -> messages.Message:
        """Allocate ids for rules and report which mechanisms would enforce them, without applying them."""
        rules = self._rules_of(message)
        ids = list(range(self._last_id + 1, self._last_id + 1 + len(rules)))
        self._last_id += len(rules)
        assigned = self._support.assign([*self._rules.values(), *rules])[len(self._rules) :]
        mechanisms = sorted({word for rule in assigned for word in self._support.words(rule)})
        return {"ids": ids, "mechanisms": mechanisms}

    def _apply(self, message: messages.Message) -> messages.Message:
        before = dict(self._rules)
        new = self._rules_of(message)
        ids = {rule.id for rule in new}
        if len(ids) < len(new) or ids & before.keys() or not all(0 < given <= self._last_id for given in ids):
            raise ValueError("the net_apply request requires inactive rules with IDs returned by net_plan")
        self._rules |= {rule.id: rule for rule in new}
        try:
            self._update_kernel()
        except BaseException:
            self._rules = before
            self._update_kernel()
            raise
        return {}

    def _rules_of(self, message: messages.Message) -> list[Rule]:
        documents = message["rules"]
        if not isinstance(documents, list) or len(documents) + len(self._rules) > RULES_MAX:
            raise ValueError(
                f"the {message['op']} request requires a list of rules, with at most {RULES_MAX} rules in total"
            )
        return [Rule.from_document(document) for document in documents]

    def _heal(self, message: messages.Message) -> messages.Message:
        """Remove rules.

        Some rules are enforced by a worker process. The reply's ``died`` lists the removed rules whose worker
        exited early. Those rules were not enforced for the full duration of the fault.
        """
        wanted = message.get("ids")
        ids = list(self._rules) if not isinstance(wanted, list) else [int(str(rule_id)) for rule_id in wanted]
        gone = [rule_id for rule_id in ids if rule_id in self._rules]
        died = sorted(self._died() & set(gone))
        before = dict(self._rules)
        for rule_id in gone:
            del self._rules[rule_id]
        if gone:
            try:
                self._update_kernel()
            except BaseException:
                self._rules = before
                raise
        return {"ids": gone, "died": died}

    # Handlers that probe the network

    def _probe(self, message: messages.Message, _fds: list[int], caller: socket.socket) -> None:
        """Run a probe in a forked child, which also sends the reply.

        Waiting for lost packets therefore blocks no other request.
        """
        asked = message["links"]
        if not isinstance(asked, list):
            raise ValueError("the net_probe request requires a list of links")
        ends = [
            probing.Ends(self._host(source), self._host(destination), int(port))
            for source, destination, port in asked
        ]
        keep = {fd for pair in ends for host in (pair.source, pair.destination) for fd in host.handles}
        probing.in_child(lambda: probing.measure(message, ends), caller, tuple(keep))

    def _connections(self, message: messages.Message, _fds: list[int], caller: socket.socket) -> None:
        """List or reset connections in a child, so that other requests are not blocked."""
        wanted = probing.ConnectionsWanted.read(message)
        hosts = self._probed(wanted.addresses)
        keep = tuple(fd for host in hosts for fd in host.handles)
        probing.in_child(lambda: probing.connections(wanted, hosts), caller, keep)
