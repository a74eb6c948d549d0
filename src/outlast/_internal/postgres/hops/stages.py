"""Follows a layout from the clients to the servers, for the picture in a report. Nothing is probed."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from outlast._internal.postgres.hops.layout import Hop, HopLayout, HopTarget, entry_targets
from outlast._internal.results.history.client_path import ClientPath, PathStage


def trace_path(layout: HopLayout) -> ClientPath:
    """Return a stage for each virtual address, proxy and pooler that the clients can reach, and the servers."""
    stages: list[PathStage] = []
    senders = [Hop("", "", targets=entry_targets(layout.dsn))]
    while senders:
        passed = {"postgres", *(stage.program for stage in stages if not stage.address)}
        receivers = [hop for hop in _list_receivers(layout, senders) if hop.program not in passed]
        stages += _list_address_stages(layout, senders, receivers)
        stages += _group_by_program(receivers)
        senders = receivers
    stages += _group_by_program([hop for hop in layout.listeners if hop.program == "postgres"])
    return ClientPath(tuple(dict.fromkeys(stages)))


def _list_receivers(layout: HopLayout, senders: Sequence[Hop]) -> Iterator[Hop]:
    for sender in senders:
        for target in sender.targets:
            hosts = _list_holders(layout, sender, target)
            yield from (hop for hop in layout.listeners if hop.host in hosts and hop.port == target.port)


def _list_holders(layout: HopLayout, sender: Hop, target: HopTarget) -> list[str]:
    """Return the hosts that may have a target's address."""
    if target.is_local:
        return [sender.host]
    if target.address in layout.fixed_addresses:
        return [layout.fixed_addresses[target.address]]
    return [mover.host for mover in layout.movers.get(target.address, ())]


def _list_address_stages(
    layout: HopLayout, senders: Sequence[Hop], receivers: Sequence[Hop]
) -> Iterator[PathStage]:
    """Yield the movers of the senders' virtual addresses. A proxy that moves its own address is shown once."""
    proxies = {hop.program for hop in receivers}
    for sender in senders:
        for target in sender.targets:
            movers = [
                mover for mover in layout.movers.get(target.address, ()) if mover.program not in proxies
            ]
            yield from _group_by_program(movers, target.address)


def _group_by_program(hops: Sequence[Hop], address: str = "") -> Iterator[PathStage]:
    for program in dict.fromkeys(hop.program for hop in hops):
        own = [hop for hop in hops if hop.program == program]
        hosts = tuple(sorted({hop.host for hop in own}))
        ports = {hop.port for hop in own}
        yield PathStage(program, hosts, ports.pop() if len(ports) == 1 else 0, address)
