"""The operations on a running Pgpool-II cluster."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable, Mapping
from typing import Final

from outlast._internal.base.config.cluster import ClusterSpec, NodeSpec
from outlast._internal.base.errors import ClusterError
from outlast._internal.base.files import last_lines
from outlast._internal.lab.interfaces.wait import wait_for
from outlast._internal.postgres.section import with_parameters
from outlast._internal.systems.pgpool import command, settings
from outlast._internal.systems.pgpool.pcp import PcpError
from outlast._internal.systems.pgpool.section import PGPOOL
from outlast._internal.systems.pgpool.servers import ATTACH_TIMEOUT_S, BalancedServers
from outlast._internal.systems.streaming import settings as servers

MOVE_TIMEOUT_S: Final = 60.0


class PgpoolCluster(BalancedServers):
    """A Pgpool-II cluster with the operations that an administrator can perform on it.

    A restart, a reseed or a removal informs Pgpool-II first, so that it is not mistaken for a failure.
    """

    async def add_node(self, node: NodeSpec) -> None:
        """Create a standby on a new host, and add it to Pgpool-II as a backend."""
        await super().add_node(node)
        await self.write_files()
        await self.start_agent(node.name)
        await self._reload_balancer(node.name)
        await self._attach(node.name)

    async def remove_node(self, node: str) -> None:
        """Detach a standby and remove it with its host. Pgpool-II is restarted to renumber its backends."""
        number = self.number(node)
        if node != await self.primary():
            await self._detach(node)
        try:
            await super().remove_node(node)
        except BaseException:
            if node in self.lab.hosts:
                await self._attach(node)
            raise
        self.spec = settings.renumbered(self.spec, number)
        processes = [self.balancers.process(host) for host in self.balancers.hosts]
        ran = [
            process
            for host, process in zip(self.balancers.hosts, processes, strict=True)
            if host.is_on and await process.pids()
        ]
        await asyncio.gather(*(process.stop() for process in ran))
        for process in processes:
            process.forget(number)
        await self.write_files()
        await asyncio.gather(*(process.start() for process in ran))

    async def set_parameters(self, parameters: Mapping[str, str]) -> None:
        """Apply PostgreSQL parameters to the servers.

        The configuration of Outlast's agent on each node is updated first, because an agent may rebuild its server
        at any time and must then use the new values.
        """
        self.spec = with_parameters(self.spec, parameters)
        await self.write_files()
        await super().set_parameters(parameters)

    async def restart(self, node: str) -> None:
        """Restart a node's server without triggering a failover. Raises ClusterError on failure."""
        if node != await self.primary():
            await self._detach(node)
            await super().restart(node)
            await self._attach(node)
            return
        kept = {**PGPOOL.of(self.spec), f"backend_flag{self.number(node)}": "DISALLOW_TO_FAILOVER"}
        await self._reload_balancers(PGPOOL.replace(self.spec, kept))
        try:
            await super().restart(node)
        finally:
            await self._reload_balancers(self.spec)

    async def _reload_balancers(self, spec: ClusterSpec) -> None:
        """Write the Pgpool-II configuration for ``spec``, and reload the Pgpool-II instances that are running."""
        await self.balancers.configure(spec, self.credentials)
        await self.balancers.reload()

    async def set_maintenance(self, node: str, on: bool) -> None:
        """Put a standby into maintenance and detach it, or end its maintenance and attach it again."""
        await super().set_maintenance(node, on)
        if on:
            await self._detach(node)
        elif await self.balancers.backends() is not None:
            await self._attach(node)
            await self._until_attached(node)

    async def reseed(self, node: str) -> None:
        """Replace a standby's data with a copy of the primary's. It is detached from Pgpool-II in the meantime."""
        numbered = node in settings.node_ids(self.spec)
        if numbered and node not in (await self.primary(), self.leadership.read().primary):
            await self._detach(node)
        try:
            await super().reseed(node)
        finally:
            if node in self.lab.hosts and await self.server_pids(node):
                await self._attach(node)

    async def _detach(self, node: str) -> None:
        """Detach a standby, and wait until that has taken effect.

        Pgpool-II acknowledges a detach before performing it. Without the wait, a later attach could overtake the
        detach, and the node would stay detached forever.
        """
        if await self.balancers.backends() is None:
            return
        with contextlib.suppress(PcpError):  # Pgpool-II may have detached it already
            await (await self.balancers.pcp()).detach(self.number(node))

        async def unmet() -> str:
            backend = await self._backend(node)
            return "the node is still attached" if backend is not None and backend.attached else ""

        await wait_for(unmet, ATTACH_TIMEOUT_S, f"Pgpool-II to detach {node}")

    async def _reload_balancer(self, node: str) -> None:
        """Reload Pgpool-II, and wait until it lists the node as a backend."""

        async def unmet() -> str:
            backends = await self.balancers.backends()
            known = any(backend.address == self.address(node) for backend in backends or ())
            return "" if known else f"its backends are {[backend.address for backend in backends or ()]}"

        if await self.balancers.backends() is None:
            return
        await self.balancers.reload()
        await wait_for(unmet, ATTACH_TIMEOUT_S, f"Pgpool-II to add {node} as a backend")

    async def switchover(self, target: str | None) -> str:
        """Switch over to ``target``, by default the synchronous standby, through Pgpool-II. Return the new primary."""
        view = await self.view()
        if view.primary is None:
            raise ClusterError(
                "cannot switch over: the cluster has no primary",
                hint="promote a standby with `outlast failover`",
            )
        if target == view.primary:
            raise ClusterError(f"{target} is already the primary")
        able = servers.candidates(self.spec, view.primary)
        fit = [node for node in view.nodes if node.name in able and node.state == "streaming"]
        if target is None:
            fit.sort(key=lambda node: node.sync not in ("sync", "quorum"))
            target = next((node.name for node in fit), None)
        if target is None or target not in [node.name for node in view.nodes if node.state == "streaming"]:
            raise ClusterError(
                f"cannot switch over: {f'{target} is not' if target else 'no standby is'} streaming",
                hint="check the cluster with `outlast status`",
            )
        return await self.failover(target)

    async def failover(self, target: str | None) -> str:
        """Promote a standby through Pgpool-II, even if no primary accepts writes. Return the new primary."""
        old = self.leadership.read().primary
        if target == old:
            raise ClusterError(f"{target} is already the primary")
        wishes = [await host.put(command.TARGET, (target or "").encode()) for host in self.balancers.hosts]
        try:
            if target is None:
                await (await self.balancers.pcp()).detach(self.number(old))
                return await self._leads(lambda primary: primary not in (None, old), "another node")
            await (await self.balancers.pcp()).promote(self.number(target), switchover=True)
            return await self._leads(lambda primary: primary == target, target)
        finally:
            for wish in wishes:
                wish.unlink(missing_ok=True)

    async def _leads(self, wanted: Callable[[str | None], bool], who: str) -> str:
        """Wait until the primary satisfies ``wanted`` and Pgpool-II knows that node as the primary. Return the node."""
        primary: str | None = None

        async def unmet() -> str:
            nonlocal primary
            primary = await self.primary()
            if not wanted(primary):
                return f"the primary is {primary or 'unknown'}"
            backends = await self.balancers.backends() or ()
            known = any(
                backend.role == "primary" and backend.address == self.address(str(primary))
                for backend in backends
            )
            return "" if known else "Pgpool-II has not detected the new primary yet"

        try:
            await wait_for(unmet, MOVE_TIMEOUT_S, f"{who} to become the primary")
        except ClusterError as error:
            logs = [last_lines(host.folder / command.LOG) for host in self.balancers.hosts]
            raise ClusterError("\n".join([error.message, *filter(None, logs)])) from error
        assert primary is not None
        return primary

    async def obstacles(self) -> Mapping[str, str]:
        """Return why each ineligible standby would not be promoted, including being detached from Pgpool-II."""
        reasons = dict(await super().obstacles())
        for backend in await self.balancers.backends() or ():
            name = next((node.name for node in self.spec.nodes if node.address == backend.address), "")
            if name and not backend.attached and name != self.leadership.read().primary:
                reasons.setdefault(name, "it is detached from Pgpool-II")
        return reasons
