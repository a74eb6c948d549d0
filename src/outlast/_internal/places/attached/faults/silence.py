"""Makes a machine look dead on the network, apart from its lifelines, and checks that it does."""

from __future__ import annotations

import asyncio
import ipaddress
from typing import Final

from outlast._internal.base.errors import HostError
from outlast._internal.lab.hosts.attached.transport import SSH
from outlast._internal.lab.net.flows import Flow
from outlast._internal.lab.net.ruleset import arp_silence_table, flow_table
from outlast._internal.places.attached.faults.lifelines import except_for, find_lifelines, flows_of
from outlast._internal.places.attached.faults.steps import MachineAction
from outlast._internal.places.attached.machines import Machines
from outlast._internal.places.attached.spec import AttachedHost

_EVERYTHING: Final = Flow()


async def add_silence(action: MachineAction, machines: Machines, host: AttachedHost, fault: str) -> None:
    """Add the steps that drop a host's traffic. Raises HostError or LifelineError."""
    state = await machines.state(host.name)
    if not state.sessions and str(machines.access[host.name].via).startswith(SSH):
        raise HostError(f"{host.name}: its sshd does not set SSH_CONNECTION, so the session would be cut")
    lifelines = await find_lifelines(machines, host.name)
    spared = lifelines.spared_by_silence(fault)
    neighbours = lifelines.neighbours()
    for _peer, _peer_port, own, _port in state.sessions:  # requests may arrive through another router
        neighbours.update((own, gateway) for gateway in state.gateways)
    # The machine must stop claiming the addresses that it does not need, because they may move to a peer.
    muted = _routable_ipv6(state.addresses) - {own for own, _neighbour in neighbours}
    if any(not flow.remote for flow in flows_of(spared)):  # a VPN, which may use any permanent address
        muted &= set(host.virtual_addresses)
    table = flow_table(action.key, [_EVERYTHING], flows_of(spared), sorted(muted))
    action.filter(table, f"all IP traffic{except_for(spared)}")
    by_arp = sorted(pair for pair in neighbours if ":" not in "".join(pair))
    action.filter(arp_silence_table(action.key, by_arp), "all ARP except what the spared traffic needs")


async def responding_addresses(
    machines: Machines, host: AttachedHost, peer: str, timeout_s: float
) -> list[str]:
    """Probe a host's main address and its IPv6 addresses from a peer, and return those that respond."""
    main, port = await machines.place(host.name)
    own = _routable_ipv6((await machines.state(host.name)).addresses) - set(host.virtual_addresses)
    own -= set((await machines.state(peer)).addresses)
    addresses, asker = [main, *sorted(own)], await machines.agent(peer)
    answers = await asyncio.gather(
        *(
            asker.ask("knock", address=address, port=port, timeout_s=timeout_s, asks=False)
            for address in addresses
        )
    )
    return [address for address, answer in zip(addresses, answers, strict=True) if answer != "silent"]


def _routable_ipv6(addresses: list[str]) -> set[str]:
    parsed = (ipaddress.IPv6Address(address) for address in addresses if ":" in address)
    return {str(address) for address in parsed if not (address.is_link_local or address.is_loopback)}
