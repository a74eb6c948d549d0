"""Follows the clients' path to the primary of a lab, and finds the hop at which it ends.

    clients ─▶ the holder of the address ─▶ its proxy ─▶ the pooler ─▶ the primary's login ─▶ its commit

If a hop is broken, logins also fail at every hop in front of it. The last hop that fails is therefore to blame.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import chain
from typing import Final, cast

from psycopg.conninfo import make_conninfo

from outlast._internal.deployment.formats.addresses import is_address
from outlast._internal.drill.workloads.config import CLIENT_HOST
from outlast._internal.lab.clusters.service_registry import process_ids
from outlast._internal.lab.interfaces.base import Cluster, Role
from outlast._internal.lab.interfaces.hops import HopProblem, StuckHop
from outlast._internal.postgres.hops import probes
from outlast._internal.postgres.hops.layout import Hop, HopLayout, HopTarget, entry_targets
from outlast._internal.postgres.servers.probed import ProbedServers

_HOPS_MAX: Final = 5
"""Ends the walk through proxies that forward to each other."""


async def find_stuck_hop(cluster: Cluster, layout: HopLayout) -> StuckHop | None:
    """Return the stuck hop, or None if there is no primary or every hop works."""
    hosts = [host for host in cluster.lab.hosts.values() if host.is_on]
    view, held = await asyncio.gather(cluster.view(), asyncio.gather(*map(probes.held_addresses, hosts)))
    if view.primary is None:
        return None
    addresses = {host.name: own for host, own in zip(hosts, held, strict=True) if own}
    walk = _HopWalk(cluster, layout, view.primary, addresses, is_split=len(view.primaries) > 1)
    standbys = [node.name for node in view.nodes if node.role is Role.STANDBY and node.healthy]
    return (
        # Waiting commits come first, because they fill the pools and so make the hops in front of them fail.
        await probes.waiting_commit(cast("ProbedServers", cluster), view.primary)
        or await probes.read_only_primary(cast("ProbedServers", cluster), view.primary)
        or await walk.failing_hop()
        or await walk.hop_with_old_connections(standbys)
    )


@dataclass(frozen=True, slots=True)
class _HopLink:
    """A connection on the path. ``host`` has the target's address, or is "", and ``receiver`` should listen there."""

    sender: Hop
    target: HopTarget
    host: str
    receiver: Hop | None


@dataclass(frozen=True, slots=True)
class _HopWalk:
    """The clients' path at one moment.

    Attributes:
        addresses: The current addresses of each host that responds.
        is_split: Whether another node is not in recovery either, so that a login does not show which one it reached.
    """

    cluster: Cluster
    layout: HopLayout
    primary: str
    addresses: Mapping[str, set[str]]
    is_split: bool = False

    async def failing_hop(self) -> StuckHop | None:
        """Return the hop that keeps a new connection from writing, or None if there is none."""
        path = self._path()
        results = await self._try_links(path)
        stuck = None
        for link, result in zip(path, results, strict=True):
            if result and not result.error:
                if stuck is None:
                    return None
                sentences = [stuck.sentence, f"The next program on the way, {link.receiver}, worked."]
                if link.sender.program == "pgpool":
                    sentences += await self._failing_backends(link.sender)
                return replace(stuck, sentence=" ".join(sentences))
            if obstacle := await self._obstacle(link):
                return obstacle
            if result and link is path[0] and (stale := await self._stale_address(link)):
                return stale
            if result and link.receiver:
                stuck = self._failed_login(link, link.receiver, result)
        if stuck and stuck.problem == "read-only":
            # No later hop gave a session that could write, so nothing points at a proxy or a pooler.
            server = Hop(self.primary, "postgres")
            sentence = f"{server} was the primary, but the clients' sessions were read-only."
            return _blame(server, "read-only", sentence)
        return stuck

    async def hop_with_old_connections(self, standbys: Sequence[str]) -> StuckHop | None:
        """Return a proxy that is still connected to a node that is neither the primary nor one of ``standbys``."""
        lost = {node.name for node in self.cluster.spec.nodes} - {self.primary, *standbys}
        for proxy in [link.sender for link in self._path()[1:]]:
            for address, port in sorted(await probes.connected_ends(self.cluster, proxy)):
                old = self._link(proxy, HopTarget(address, port))
                if old.receiver and old.host in lost:
                    sentence = (
                        f"{proxy} still waited on its connections to {old.host}, although new connections "
                        f"reached the primary {self.primary}."
                    )
                    return _blame(proxy, "old-connections", sentence)
        return None

    # The path

    def _path(self) -> list[_HopLink]:
        return self._path_from(Hop(CLIENT_HOST, "", targets=entry_targets(self.layout.dsn)), _HOPS_MAX)

    def _path_from(self, sender: Hop, hops_left: int) -> list[_HopLink]:
        """Return the links from a hop onwards that come closest to the primary."""
        paths = []
        for target in sender.targets:
            link = self._link(sender, target)
            path = [link]
            if link.receiver and link.host in self.addresses and hops_left:
                path += self._path_from(link.receiver, hops_left - 1)
            # A pooler in front of a standby is sound. If a proxy has no better target, the proxy is at fault.
            stays_on_standby = link.host != self.primary and all(later.target.is_local for later in path[1:])
            if (stays_on_standby or self._leads_to_spare(link)) and len(sender.targets) > 1:
                path = [replace(link, receiver=None)]
            paths.append(path)
        return max(paths, key=lambda path: (path[-1].host == self.primary, len(path)), default=[])

    def _leads_to_spare(self, link: _HopLink) -> bool:
        """Return whether a proxy forwards to another instance that merely takes turns with it at a virtual address."""
        if link.receiver is None or link.receiver.program != link.sender.program:
            return False
        hosts = {link.sender.host, link.host}
        if len(hosts) == 1:
            return link.receiver.port == link.sender.port
        return any(hosts <= {mover.host for mover in movers} for movers in self.layout.movers.values())

    def _link(self, sender: Hop, target: HopTarget) -> _HopLink:
        holders = (host for host, held in self.addresses.items() if target.address in held)
        host = next(holders, self.layout.fixed_addresses.get(target.address, ""))
        if target.is_local:
            host = sender.host
        return _HopLink(sender, target, host, self.layout.listener_at(host, target.port) if host else None)

    # The logins

    async def _try_links(self, path: Sequence[_HopLink]) -> list[probes.LoginResult | None]:
        """Log in over every link at once. The result is None where Outlast cannot log in as the sender does."""
        logins, database = [self._try_entry(path[0].target.address if path else "")], ""
        for link in path[1:]:
            database = link.target.database or database
            logins.append(self._try_link(link, database))
        return await asyncio.gather(*logins)

    async def _failing_backends(self, pgpool: Hop) -> list[str]:
        """Describe the servers that Pgpool-II cannot log in to. Each session needs every attached one."""
        links = [self._link(pgpool, target) for target in pgpool.targets]
        results = await asyncio.gather(*map(self._try_link, links))
        return [
            f"Its backend {link.host} did not: {result.error}."
            for link, result in zip(links, results, strict=True)
            if result and result.error and not result.is_read_only
        ]

    async def _try_entry(self, address: str) -> probes.LoginResult | None:
        """Log in once for each node, because a proxy may use them in turn, and return the worst result."""
        logins = (
            probes.try_login(self.cluster, CLIENT_HOST, self.layout.dsn, address)
            for _ in self.cluster.spec.nodes
        )
        results = await asyncio.gather(*logins)
        return max(results, key=lambda result: (result.is_standby, result.is_read_only, bool(result.error)))

    async def _try_link(self, link: _HopLink, database: str = "") -> probes.LoginResult | None:
        has_own_login = link.target.address.startswith("/") or link.target.user
        if has_own_login or link.receiver is None:
            return None
        dsn = make_conninfo(
            self.layout.dsn,
            host=link.target.address,
            hostaddr="",
            port=link.target.port,
            dbname=database or None,
            target_session_attrs="any",
            sslmode="prefer",
            sslrootcert="/nonexistent",
        )
        return await probes.try_login(self.cluster, link.sender.host, dsn)

    def _failed_login(self, link: _HopLink, receiver: Hop, result: probes.LoginResult) -> StuckHop:
        if result.is_standby and receiver.targets:
            sentence = f"{receiver} sent connections for writes to a standby, although {self.primary} was the primary."
            return _blame(receiver, "reaches-standby", sentence)
        if result.is_read_only and not result.is_standby and not (self.is_split and receiver.targets):
            sentence = f"Sessions through {receiver} reached the primary {self.primary}, but were read-only."
            return _blame(receiver, "read-only", sentence)
        origin = link.sender.host if link.sender.program else "the clients' host"
        sentence = f"{receiver} failed a probe from {origin}: {result.error}."
        return StuckHop(receiver.host, receiver.program, sentence, "fails", result.error)

    # What is wrong with a link, whatever a login says

    async def _obstacle(self, link: _HopLink) -> StuckHop | None:
        receiver, address = link.receiver, link.target.address
        movers = self.layout.movers.get(address, ())
        if movers and not link.host:
            return await self._without_holder(address, movers)
        mover = next((mover for mover in movers if mover.host == link.host), None)
        is_wrong_server = receiver and receiver.program == "postgres" and link.host != self.primary
        if mover and is_wrong_server:
            return _blame(
                mover, "address-kept", f"{mover} held {address}, but {self.primary} was the primary."
            )
        if receiver is None or is_wrong_server:
            return self._misrouted(link.sender)
        if link.host not in self.addresses:
            return _blame(receiver, "down", f"{receiver} was down with its host.")
        if await process_ids(self.cluster, receiver.host, receiver.program):
            return None
        if mover and len(movers) > 1 and mover.program != receiver.program:
            return _blame(
                mover, "address-kept", f"{mover} kept {address}, although {receiver} was not running."
            )
        return _blame(receiver, "down", f"{receiver} was not running.")

    async def _stale_address(self, entry: _HopLink) -> StuckHop | None:
        """Return the holder of the clients' virtual address if their packets go to another host."""
        address, hosts = entry.target.address, self.cluster.lab.hosts
        for mover in self.layout.movers.get(address, ()):
            if mover.host == entry.host and await probes.sends_elsewhere(
                hosts[CLIENT_HOST], address, hosts[mover.host]
            ):
                sentence = f"{mover} held {address}, but the clients' ARP cache led to another host."
                return _blame(mover, "fails", sentence)
        return None

    async def _without_holder(self, address: str, movers: Sequence[Hop]) -> StuckHop:
        """Return the program that should have taken a virtual address."""
        problem = f"No host held the virtual address {address}"
        shared = [virtual for virtual, group in self.layout.movers.items() if len(group) > 1]
        for mover in chain.from_iterable(self.layout.movers.values()):
            others = self.addresses.get(mover.host, set()).difference(self.layout.fixed_addresses, shared)
            if others:
                return _blame(mover, "address-not-held", f"{problem}: {mover} took {min(others)} instead.")
        alive = [mover for mover in movers if mover.host in self.addresses]
        if not alive:
            return _blame(movers[0], "down", f"{problem}: {movers[0]} was down with its host.")
        running = [mover for mover in alive if await process_ids(self.cluster, mover.host, mover.program)]
        # The primary's host may always take the address. Elsewhere, a stopped instance does not excuse the others.
        mover = max(alive, key=lambda mover: (mover.host == self.primary, mover in running))
        if mover not in running:
            return _blame(mover, "down", f"{problem}: {mover} was not running.")
        return _blame(mover, "address-not-held", f"{problem}: {mover} did not take it.")

    def _misrouted(self, sender: Hop) -> StuckHop | None:
        """Return who is to blame if no target of a proxy leads to the primary, or None if that is not certain."""
        links = [self._link(sender, target) for target in sender.targets]
        if not sender.program or not all(link.host or is_address(link.target.address) for link in links):
            return None
        nearest = [link for link in links if link.host == self.primary] or links
        targets = ", ".join(map(_described, nearest))
        sentence = f"{sender} did not lead to the primary {self.primary}: it pointed at {targets}."
        has_one_server = len(links) == 1 and links[0].receiver and not links[0].target.is_local
        if has_one_server and sender.program in self.layout.scripted_proxies:
            return _blame(sender, "not-repointed", sentence)
        return _blame(sender, "misrouted", sentence)


def _described(link: _HopLink) -> str:
    owner = f"no known service of {link.host}" if link.host else "no host's address"
    return f"{link.target.address}:{link.target.port} ({link.receiver or owner})"


def _blame(hop: Hop, problem: HopProblem, sentence: str) -> StuckHop:
    return StuckHop(hop.host, hop.program, sentence, problem)
