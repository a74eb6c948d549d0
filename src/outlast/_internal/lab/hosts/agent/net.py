"""The client for a lab's network. It sends requests to the helper process that holds the network fault rules.

In the code, that process is called "wires".
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any, Final

from outlast._internal.base.errors import HostError
from outlast._internal.lab.hosts.agent import messages
from outlast._internal.lab.hosts.agent.messages import WIRES_SOCKET
from outlast._internal.lab.hosts.agent.request_client import RequestClient
from outlast._internal.lab.hosts.base import Host
from outlast._internal.lab.net.base import (
    Conditions,
    Conversation,
    KernelPart,
    Link,
    Measurement,
    Rule,
    RulePlan,
    unsupported_reason,
)

_GRACE_S: Final = 10.0


class AgentNet:
    """Controls and probes the network between a lab's hosts. Implements ``lab.net.base.Net``."""

    def __init__(self, folder: Path, hosts: Mapping[str, Host]) -> None:
        self._folder = folder
        self._hosts = hosts
        self._mechanisms: messages.Message | None = None

    def unavailable(self, conditions: Conditions) -> str | None:
        """Return the reason why this kernel or user cannot apply the conditions, or None if it can.

        The first call blocks for a few milliseconds.
        """
        return unsupported_reason(conditions, self.mechanisms())

    def unavailable_reset(self) -> str | None:
        """Return the reason why this kernel or user cannot reset connections, or None if it can."""
        missing = self._missing()[KernelPart.RESET]
        return None if missing is None else str(missing)

    def mechanisms(self) -> dict[str, str | None]:
        """Return, for each kernel feature, the reason why it is unavailable, or None if it is available."""
        return {name: None if why is None else str(why) for name, why in self._missing().items()}

    def _missing(self) -> messages.Message:
        if self._mechanisms is None:
            with messages.connect(self._folder / WIRES_SOCKET, _GRACE_S) as connection:
                messages.send(connection, {"op": "net_mechanisms"})
                self._mechanisms, _fds = messages.receive(connection)
        if self._mechanisms is None or messages.Failure.read(self._mechanisms) is not None:
            raise HostError(f"{self._folder.name}: the lab did not report which network faults it supports")
        return self._mechanisms

    async def plan(self, rules: Sequence[Rule]) -> RulePlan:
        """Allocate ids for the rules and find out which mechanisms would enforce them, without applying them."""
        reply = await self._ask({"op": "net_plan", "rules": self._documents(rules)})
        ids = _numbers(reply["ids"])
        planned = tuple(replace(rule, id=rule_id) for rule, rule_id in zip(rules, ids, strict=True))
        return RulePlan(planned, tuple(_words(reply["mechanisms"])))

    async def apply(self, rules: Sequence[Rule]) -> None:
        """Apply all the rules in one request."""
        await self._ask({"op": "net_apply", "rules": self._documents(rules)})

    def _documents(self, rules: Sequence[Rule]) -> list[dict[str, Any]]:
        """Serialize rules for the lab's network helper process, which identifies hosts by address and not by name."""
        return [
            replace(
                rule,
                sources=tuple(self._address(name) for name in rule.sources),
                destinations=tuple(self._address(name) for name in rule.destinations),
            ).to_document()
            for rule in rules
        ]

    async def heal(self, ids: Sequence[int] | None = None) -> tuple[int, ...]:
        """Remove the rules with these ids, or all rules if ``ids`` is None. Return the ids that were removed."""
        reply = await self._ask({"op": "net_heal", "ids": None if ids is None else list(ids)})
        if died := _numbers(reply["died"]):
            raise HostError(
                f"{self._folder.name}: the process that delays packets for rules {list(died)} exited early, "
                "or a host flushed its nftables rules",
                hint="the rules have been removed, but the fault was not active for its full duration",
            )
        return _numbers(reply["ids"])

    async def active(self) -> tuple[Rule, ...]:
        """Return all active rules."""
        reply = await self._ask({"op": "net_active"})
        documents = reply["rules"]
        assert isinstance(documents, list)
        names = {host.address: name for name, host in self._hosts.items()}
        rules = [Rule.from_document(document) for document in documents]
        return tuple(
            replace(
                rule,
                sources=tuple(names.get(address, address) for address in rule.sources),
                destinations=tuple(names.get(address, address) for address in rule.destinations),
            )
            for rule in rules
        )

    async def probe(
        self,
        src: str,
        dst: str,
        *,
        count: int = 20,
        interval_ms: float = 1.0,
        patience_ms: float = 500.0,
        port: int = 0,
        size_bytes: int = 64,
    ) -> Measurement:
        """Send UDP datagrams from ``src`` and measure what reaches ``dst``."""
        answer = await self._measure_one(
            src,
            dst,
            {
                "kind": "datagrams",
                "count": count,
                "interval_ms": interval_ms,
                "patience_ms": patience_ms,
                "size_bytes": size_bytes,
            },
            port,
            (count * interval_ms + patience_ms) / 1000,
        )
        return _measurement(src, dst, answer)

    async def probe_all(
        self, links: Sequence[Link], *, count: int = 5, interval_ms: float = 1.0, patience_ms: float = 250.0
    ) -> tuple[Measurement | None, ...]:
        """Probe several links concurrently. The result is None for a link that could not be probed."""
        if not links:
            return ()
        asked: messages.Message = {
            "kind": "datagrams",
            "count": count,
            "interval_ms": interval_ms,
            "patience_ms": patience_ms,
            "size_bytes": 64,
        }
        answers = await self._measure(links, asked, (count * interval_ms + patience_ms) / 1000)
        return tuple(
            None if messages.Failure.read(answer) else _measurement(link.source, link.destination, answer)
            for link, answer in zip(links, answers, strict=True)
        )

    async def probe_rate(
        self, src: str, dst: str, *, duration_ms: float = 500.0, size_bytes: int = 1400, port: int = 0
    ) -> Measurement:
        """Send datagrams from ``src`` as fast as possible and measure the rate at which they reach ``dst``."""
        asked: messages.Message = {"kind": "rate", "duration_ms": duration_ms, "size_bytes": size_bytes}
        answer = await self._measure_one(src, dst, asked, port, duration_ms / 1000)
        return _measurement(src, dst, answer)

    async def converse(
        self, src: str, dst: str, *, patience_ms: float = 500.0, port: int = 0
    ) -> Conversation:
        """Time a TCP handshake, one request and response, and the server's close, from ``src`` to ``dst``."""
        asked: messages.Message = {"kind": "converse", "patience_ms": patience_ms}
        answer = await self._measure_one(src, dst, asked, port, 4 * patience_ms / 1000)
        return Conversation(
            src, dst, _figure(answer["connect_ms"]), _figure(answer["answer_ms"]), _figure(answer["close_ms"])
        )

    async def connections(
        self, sources: Sequence[str], destinations: Sequence[str], ports: Sequence[int] = ()
    ) -> tuple[str, ...]:
        """Return up to ``probing.CONNECTIONS_SHOWN`` established TCP connections between two groups of hosts."""
        return await self._connections(sources, destinations, ports, breaks=False)

    async def reset(
        self, sources: Sequence[str], destinations: Sequence[str], ports: Sequence[int] = ()
    ) -> tuple[str, ...]:
        """Reset the established TCP connections between two groups of hosts, and list them like ``connections``."""
        return await self._connections(sources, destinations, ports, breaks=True)

    async def _connections(
        self, sources: Sequence[str], destinations: Sequence[str], ports: Sequence[int], *, breaks: bool
    ) -> tuple[str, ...]:
        reply = await self._ask(
            {
                "op": "net_connections",
                "sources": [self._address(name) for name in sources],
                "destinations": [self._address(name) for name in destinations],
                "ports": list(ports),
                "breaks": breaks,
            }
        )
        return tuple(_words(reply["connections"]))

    async def _measure_one(
        self, src: str, dst: str, asked: messages.Message, port: int, lasts_s: float
    ) -> messages.Message:
        (answer,) = await self._measure([Link(src, dst, port)], asked, lasts_s)
        if (failure := messages.Failure.read(answer)) is not None:
            raise failure.to_error(f"{self._folder.name}: {src} → {dst}")
        return answer

    async def _measure(
        self, links: Sequence[Link], asked: messages.Message, lasts_s: float
    ) -> list[messages.Message]:
        ends = [[self._address(link.source), self._address(link.destination), link.port] for link in links]
        reply = await self._ask({"op": "net_probe", "links": ends, **asked}, timeout_s=lasts_s + _GRACE_S)
        answers = reply["found"]
        assert isinstance(answers, list)
        return answers

    async def _ask(self, message: messages.Message, timeout_s: float = _GRACE_S) -> messages.Message:
        channel = RequestClient(self._folder / WIRES_SOCKET)
        try:
            reply, _fds = await channel.request(message, timeout_s=timeout_s)
            return reply
        finally:
            channel.close()

    def _address(self, name: str) -> str:
        if name not in self._hosts:
            raise HostError(f"{self._folder.name}: unknown host {name}")
        return self._hosts[name].address


def _measurement(src: str, dst: str, answer: messages.Message) -> Measurement:
    def count(key: str) -> int:
        return int(str(answer[key]))

    delays = answer["delays_ms"]
    assert isinstance(delays, list)
    return Measurement(
        src,
        dst,
        count("sent"),
        count("received"),
        count("duplicates"),
        count("corrupted"),
        count("overtaken"),
        tuple(float(delay) for delay in delays),
        _figure(answer.get("rate_kbit")),
    )


def _figure(value: object) -> float | None:
    return None if value is None else float(str(value))


def _numbers(value: object) -> tuple[int, ...]:
    assert isinstance(value, list)
    return tuple(int(number) for number in value)


def _words(value: object) -> list[str]:
    assert isinstance(value, list)
    return [str(word) for word in value]
