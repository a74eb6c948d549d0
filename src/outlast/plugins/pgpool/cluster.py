"""A running Pgpool-II cluster: what an operator can ask of it."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable, Mapping
from typing import Final

from outlast.config.cluster import ClusterSpec, NodeSpec
from outlast.errors import ClusterError
from outlast.files import last_lines
from outlast.plugins.pgpool import command, settings
from outlast.plugins.pgpool.pcp import PcpError
from outlast.plugins.pgpool.section import PGPOOL
from outlast.plugins.pgpool.servers import ATTACH_TIMEOUT_S, BalancedServers
from outlast.plugins.postgres.section import with_parameters
from outlast.plugins.streaming import settings as servers
from outlast.systems.wait import wait_for

MOVE_TIMEOUT_S: Final = 60.0


class PgpoolCluster(BalancedServers):
    """Servers behind Pgpool-II, which is told of every change before it could take that for a failure."""

    async def add_node(self, node: NodeSpec) -> None:
        """Make a host for a node that follows the primary, and have the balancer lead to it."""
        await super().add_node(node)
        await self.write_files()
        await self.start_agent(node.name)
        await self._reload_balancer(node.name)
        await self._attach(node.name)

    async def remove_node(self, node: str) -> None:
        """Have the balancer lead nobody to a standby, then let it go, with its host."""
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
        """Have servers and agents know these parameters; an agent first, since it may rebuild its server any moment."""
        self.spec = with_parameters(self.spec, parameters)
        await self.write_files()
        await super().set_parameters(parameters)

    async def restart(self, node: str) -> None:
        """Restart a node's server without the balancer taking that for a loss. Raises ClusterError when that fails."""
        if node != await self.primary():
            await self._detach(node)
            await super().restart(node)
            await self._attach(node)
            return
        kept = {**PGPOOL.of(self.spec), f"backend_flag{self.number(node)}": "DISALLOW_TO_FAILOVER"}
        await self._tell(PGPOOL.replace(self.spec, kept))
        try:
            await super().restart(node)
        finally:
            await self._tell(self.spec)

    async def _tell(self, spec: ClusterSpec) -> None:
        """Give the balancers the settings of a spec; those that run read them at once."""
        await self.balancers.configure(spec, self.credentials)
        await self.balancers.reload()

    async def set_maintenance(self, node: str, on: bool) -> None:
        """Take a standby out, so that the balancer leads nobody to it, or let it follow again."""
        await super().set_maintenance(node, on)
        if on:
            await self._detach(node)
        elif await self.balancers.backends() is not None:
            await self._attach(node)
            await self._until_attached(node)

    async def reseed(self, node: str) -> None:
        """Have the balancer lead nobody to a standby while its data are copied anew."""
        numbered = node in settings.node_ids(self.spec)
        if numbered and node not in (await self.primary(), self.leadership.read().primary):
            await self._detach(node)
        try:
            await super().reseed(node)
        finally:
            if node in self.lab.hosts and await self.server_pids(node):
                await self._attach(node)

    async def _detach(self, node: str) -> None:
        """Have the balancer lead nobody to a standby, and wait until that is so: it says yes to a detach before it does
        it, and one that is done after the next attach would last for ever.
        """
        if await self.balancers.backends() is None:
            return
        with contextlib.suppress(PcpError):  # it may have noticed by itself
            await (await self.balancers.pcp()).detach(self.number(node))

        async def unmet() -> str:
            backend = await self._backend(node)
            return "the node is still attached" if backend is not None and backend.attached else ""

        await wait_for(unmet, ATTACH_TIMEOUT_S, f"Pgpool-II to detach {node}")

    async def _reload_balancer(self, node: str) -> None:
        """Have the balancer read its files, and wait until it knows node."""

        async def unmet() -> str:
            backends = await self.balancers.backends()
            known = any(backend.address == self.address(node) for backend in backends or ())
            return "" if known else f"its backends are {[backend.address for backend in backends or ()]}"

        if await self.balancers.backends() is None:
            return
        await self.balancers.reload()
        await wait_for(unmet, ATTACH_TIMEOUT_S, f"Pgpool-II to add {node} as a backend")

    async def switchover(self, target: str | None) -> str:
        """Have Pgpool-II move a healthy primary to target, by default its synchronous standby; returns it."""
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
        """Have Pgpool-II promote a standby, also when there is no primary that takes writes; returns it."""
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
        """Wait until the primary is as wanted, and Pgpool-II knows it too; returns it."""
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
        """Return why a standby would not be promoted: what it lacks itself, or that Pgpool-II leads nobody to it."""
        reasons = dict(await super().obstacles())
        for backend in await self.balancers.backends() or ():
            name = next((node.name for node in self.spec.nodes if node.address == backend.address), "")
            if name and not backend.attached and name != self.leadership.read().primary:
                reasons.setdefault(name, "it is detached from Pgpool-II")
        return reasons
