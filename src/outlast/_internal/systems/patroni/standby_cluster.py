"""A primary cluster and a standby cluster in one lab, with switchover and failover between the two sites.

Patroni never promotes a standby cluster by itself, and the sites do not share etcd. After promoting the standby site,
the operator must therefore keep the former primary site stopped until it is reconfigured as a standby. Otherwise both
sites would accept writes.

Source: Patroni documentation, "Standby cluster" and "HA multi datacenter".
"""

from __future__ import annotations

import json
from typing import Final

from outlast._internal.base.errors import ClusterError
from outlast._internal.base.files import write_atomic
from outlast._internal.base.units import parse_lsn
from outlast._internal.lab.interfaces import operator_log
from outlast._internal.lab.interfaces.wait import wait_for
from outlast._internal.postgres.builds.chosen import postgres_of
from outlast._internal.postgres.servers.server import PostgresServer
from outlast._internal.systems.etcd import member as etcd
from outlast._internal.systems.patroni.cluster import MOVE_TIMEOUT_S, SYNC_TIMEOUT_S, PatroniCluster
from outlast._internal.systems.patroni.sites import Site, site_of, sites

RECORD: Final = "active-site"
"""A file in the lab directory that holds the Patroni scope (cluster name) of the site that takes writes.

A site is the primary cluster or the standby cluster. The file is created when a site is first promoted.
"""
FENCED: Final = "fenced-site"
"""A marker file in the lab directory that keeps the nodes of the former primary cluster from starting.

It is created when the standby cluster is promoted, and removed once the former primary cluster has been
reconfigured as a standby cluster.
"""


class TwoSiteCluster(PatroniCluster):
    """A primary cluster and its standby cluster, each of which is called a site.

    A switchover or failover to a node of the standby cluster promotes that whole site.
    """

    @property
    def site(self) -> Site:
        """The site that takes writes."""
        record, (first, second) = self.lab.folder / RECORD, sites(self.spec)
        return second if record.exists() and record.read_text() == second.scope else first

    @property
    def _other(self) -> Site:
        return next(site for site in sites(self.spec) if site != self.site)

    async def switchover(self, target: str | None) -> str:
        """Switch over without data loss. Across sites, the cluster must be healthy. Raises ClusterError."""
        if target is None or site_of(self.spec, target) == self.site:
            return await super().switchover(target)
        if missing := (await self.view()).missing:
            raise ClusterError(
                f"the other site may be missing commits: {missing}",
                hint="to promote it anyway and accept the data loss, run `outlast failover`",
            )
        leader = await self._change_places(target, lossless=True)
        return leader if leader == target else await super().switchover(target)

    async def failover(self, target: str | None) -> str:
        """Promote ``target``. Across sites, unreplicated commits are lost. Raises ClusterError."""
        if target is None or site_of(self.spec, target) == self.site:
            return await super().failover(target)
        leader = await self._change_places(target, lossless=False)
        return leader if leader == target else await super().failover(target)

    async def start_node(self, node: str) -> None:
        """Start a node or etcd member.

        After a failover or switchover between the sites, the former primary site is fenced: its nodes stay stopped.
        Once a majority of its etcd hosts are on, a call for one of its members makes the site a standby cluster and
        starts its nodes. A drill that turns off the operator action ``rejoin`` bypasses the fence.
        """
        site, hosts = site_of(self.spec, node), self.lab.hosts
        is_fenced = site != self.site and (self.lab.folder / FENCED).exists()
        if not is_fenced or not operator_log.allows(self.lab.folder, "rejoin"):
            await super().start_node(node)
            return
        members = [member.name for member in site.dcs if hosts[member.name].is_on]
        if 2 * len(members) <= len(site.dcs):
            return
        for member in members:
            await super().start_node(member)
        await self._set_upstream(self.site, None)  # in case the promotion was interrupted
        await self._set_upstream(site, self.site)
        for other in site.nodes:
            detail = f"reconfigured its site as a standby cluster of {self.site.scope}"
            operator_log.record(self.lab.folder, "rejoin", other.name, detail)
        (self.lab.folder / FENCED).unlink(missing_ok=True)
        for other in site.nodes:
            if hosts[other.name].is_on:
                await super().start_node(other.name)

    async def _change_places(self, target: str, *, lossless: bool) -> str:
        self.node(target)  # a mistyped name is refused before anything stops
        old, new, primary = self.site, self._other, await self.primary()
        if reason := (await self.obstacles()).get(target):
            raise ClusterError(
                f"{target} cannot be promoted: {reason}", hint="check the cluster with `outlast status`"
            )
        if not await etcd.leader(self.lab, new.dcs):
            raise ClusterError(
                f"etcd in the site of {target} is unreachable", hint="check the cluster with `outlast status`"
            )
        # Stop the primary last, so that no standby takes over. A clean shutdown sends all of its WAL to the
        # other site.
        names = sorted((node.name for node in old.nodes), key=lambda name: name == primary)
        try:
            for name in names:
                await self.stop_node(name)
            if lossless and primary:
                await self._wait_for_last_wal(primary, target)
        except BaseException:
            await self._restart_site(names)
            raise
        (self.lab.folder / FENCED).touch()
        write_atomic(self.lab.folder / RECORD, new.scope)
        try:
            await self._set_upstream(new, None)
            return await self._new_leader(primary)
        finally:
            await self.start_node(names[0])

    async def _wait_for_last_wal(self, primary: str, standby: str) -> None:
        """Wait until a standby has the shutdown checkpoint of a stopped primary. Raises ClusterError."""
        control = await PostgresServer(self.lab.hosts[primary], postgres_of(self.spec)).control_data()
        if control["Database cluster state"] != "shut down":
            raise ClusterError(
                f"{primary} did not shut down cleanly, so the other site may be missing commits"
            )
        last = parse_lsn(control["Latest checkpoint location"])

        async def unmet() -> str:
            shown, _followers = await self.look_inside(standby)
            return "" if shown and shown.lsn > last else "the standby is still behind"

        await wait_for(unmet, SYNC_TIMEOUT_S, f"{standby} to receive all WAL from {primary}")

    async def _restart_site(self, names: list[str]) -> None:
        """Restart the old site after an aborted site promotion.

        Args:
            names: The site's nodes, with the primary last. They start in reverse order, so that the primary
                takes the leader key before a standby can.
        """
        running = [name for name in names if self.lab.hosts[name].is_on]
        for name in running:
            await self.stop_node(name)
        for name in reversed(running):
            await self.start_node(name)
            await self._new_leader(None)

    async def _set_upstream(self, site: Site, upstream: Site | None) -> None:
        """Write ``standby_cluster`` directly to a site's etcd, as patronictl does. Patroni need not be running."""

        async def unmet() -> str:
            try:
                config = json.loads(await etcd.get(self.lab, site.dcs, site.key("config")) or "{}")
                config["standby_cluster"] = upstream and upstream.as_upstream()
                await etcd.put(self.lab, site.dcs, site.key("config"), json.dumps(config))
            except ConnectionError as error:
                return str(error)
            return ""

        await wait_for(unmet, MOVE_TIMEOUT_S, f"the new role of {site.scope} to be written to etcd")
