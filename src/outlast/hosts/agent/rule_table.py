"""The truth about a lab's rules: holds them, and has them made into what the kernel does.

Part of the lab's wires process, so that rules outlive the tool, any other process can heal them, and a host that is
switched on again meets them again. What the kernel has is always made from all rules at once, never patched.
"""

from __future__ import annotations

import signal
import socket
from abc import ABC, abstractmethod
from collections.abc import Collection, Sequence
from typing import Final

from outlast.hosts.agent import messages, probing
from outlast.hosts.agent.kernel_support import KernelSupport
from outlast.hosts.agent.probing import ProbedHost
from outlast.hosts.agent.request_server import RequestServer
from outlast.net.base import Rule

RULES_MAX: Final = 4096


class RuleTable(ABC):
    """Rules by id. Where they are made, and how the hosts that they are about are reached, is a subclass's."""

    def __init__(self, support: KernelSupport) -> None:
        self._rules: dict[int, Rule] = {}
        self._last_id = 0
        self._support = support

    @abstractmethod
    def _tell_kernel(self) -> None:
        """Have the kernel do what the rules say."""

    @abstractmethod
    def _died(self) -> set[int]:
        """Return the rules that are not in force any more although nobody healed them."""

    @abstractmethod
    def _probed(self, addresses: Collection[str]) -> Sequence[ProbedHost]:
        """Return those hosts that have one of the addresses and are on."""

    @abstractmethod
    def _host(self, address: str) -> ProbedHost:
        """Return a host. Raises ValueError when it was never on."""

    def serve_on(self, server: RequestServer) -> None:
        """Answer the requests of the tool's net."""
        signal.signal(signal.SIGCHLD, signal.SIG_IGN)  # probes and workers are not waited for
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

    # requests

    def _plan(self, message: messages.Message) -> messages.Message:
        """Give rules ids and say by what they would be made; none comes into force."""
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
            self._tell_kernel()
        except BaseException:
            self._rules = before
            self._tell_kernel()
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
        """Remove rules. died: rules whose worker ended early, so that they were not in force all the time."""
        wanted = message.get("ids")
        ids = list(self._rules) if not isinstance(wanted, list) else [int(str(rule_id)) for rule_id in wanted]
        gone = [rule_id for rule_id in ids if rule_id in self._rules]
        died = sorted(self._died() & set(gone))
        before = dict(self._rules)
        for rule_id in gone:
            del self._rules[rule_id]
        if gone:
            try:
                self._tell_kernel()
            except BaseException:
                self._rules = before
                raise
        return {"ids": gone, "died": died}

    # measuring

    def _probe(self, message: messages.Message, _fds: list[int], caller: socket.socket) -> None:
        """Measure in a child, which answers by itself: a lost packet must not keep other requests waiting."""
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
        """List or break connections, in a child for the same reason."""
        wanted = probing.ConnectionsWanted.read(message)
        hosts = self._probed(wanted.addresses)
        keep = tuple(fd for host in hosts for fd in host.handles)
        probing.in_child(lambda: probing.connections(wanted, hosts), caller, keep)
