"""Operations on a running Patroni cluster: switchover, failover, configuration and node management.

Each operation uses Patroni's REST API if there is an endpoint for it. There is none for removing a node
permanently. Left alone, the node's member key would remain until its lease expires, and its replication slot
would retain WAL for member_slots_ttl (30 minutes by default).

Source: Patroni documentation, "Patroni REST API" and "Dynamic Configuration Settings".
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import shutil
import time
from collections.abc import Mapping
from functools import partial
from typing import Final

from outlast._internal.base.config.cluster import NodeSpec, without_node
from outlast._internal.base.errors import ClusterError, StalledError
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.lab.hosts.base import Host
from outlast._internal.lab.interfaces.base import Role
from outlast._internal.lab.interfaces.wait import wait_for, wait_for_with_logs
from outlast._internal.postgres.servers.views import slot_names
from outlast._internal.systems.etcd import member as etcd
from outlast._internal.systems.patroni import settings
from outlast._internal.systems.patroni.rest import MoveRefusedError, raise_if_unfinished
from outlast._internal.systems.patroni.section import PATRONI
from outlast._internal.systems.patroni.servers import MEMBER_FILE, PatroniServers
from outlast._internal.systems.patroni.sites import Site, site_of, sites

MOVE_TIMEOUT_S: Final = 90.0
SYNC_TIMEOUT_S: Final = 10.0
ASK_TIMEOUT_S: Final = 10.0
READ_MARGIN_S: Final = 20.0
REST_TIMEOUT_S: Final = 30.0
COPY_TIMEOUT_S: Final = 900.0
"""The timeout for cloning a node, which allows a base backup of any database that a lab holds."""

SLOT_TIMEOUT_S: Final = 30.0
OLD_DATA: Final = "outlast.old"
"""A marker file put in a data directory before a reseed. It disappears when the old data is deleted."""


class PatroniCluster(PatroniServers):
    """A Patroni cluster with the operations that an administrator can perform on it."""

    # Leadership

    async def switchover(self, target: str | None) -> str:
        """Request a switchover and return the new primary. Raises ClusterError if Patroni refuses."""
        leader = await self.leader_record()
        if leader is None:
            raise ClusterError(
                "cannot switch over: the cluster has no primary",
                hint="check the cluster with `outlast status`",
            )
        if target == leader:
            raise ClusterError(f"{target} is already the primary")
        # If this wait times out, request the switchover anyway: Patroni's refusal then explains the problem.
        with contextlib.suppress(ClusterError):
            await wait_for(self._sync_unknown, SYNC_TIMEOUT_S, "Patroni to record its synchronous standby")
        await self._ask_to_move(leader, "switchover", leader=leader, candidate=target)
        return await self._new_leader(leader)

    async def failover(self, target: str | None) -> str:
        """Fail over to ``target`` and return the new primary.

        The default target is the healthy standby with the highest LSN. Synchronous standbys are preferred.
        """
        view = await self.view()
        if target is None:
            here = [view.node(node.name) for node in self.site.nodes]
            standbys = [node for node in here if node.role is Role.STANDBY and node.healthy]
            if not standbys:
                raise ClusterError(
                    "there is no healthy standby to promote", hint="check the cluster with `outlast status`"
                )
            target = max(standbys, key=lambda node: (node.sync in ("sync", "quorum"), node.lsn or 0)).name
        leader = await self.leader_record()
        await self._ask_to_move(leader or target, "failover", candidate=target)
        return await self._new_leader(leader)

    async def skip_detection(self, node: str) -> str:
        """Revoke a powered-off node's etcd lease. To Patroni, this is the same as the lease expiring."""
        site = site_of(self.spec, node)
        members = [member for member in site.dcs if self.lab.hosts[member.name].is_on]
        member_key = await etcd.leased(self.lab, members, site.key(f"members/{node}"))
        leader_key = await etcd.leased(self.lab, members, site.key("leader"))
        leases = {member_key[1]} if member_key else set()
        # After a restart, Patroni has a new lease, but the leader key may still be attached to the old one.
        if leader_key and leader_key[0] == node:
            leases.add(leader_key[1])
        # Check the power state only after reading the leases. A host that was powered on in the meantime may have a
        # live Patroni, whose lease must not be revoked.
        if self.lab.hosts[node].is_on:
            raise ClusterError(f"{node} is still powered on")
        for lease in leases:
            await etcd.revoke(self.lab, members, lease)
        return "its etcd lease was revoked" if leases else "its etcd lease had already expired"

    async def obstacles(self) -> Mapping[str, str]:
        """Return why Patroni would not promote a standby, by node name. Lag and synchronous state are not checked.

        A standby is ruled out if it is down or does not respond, if Patroni is paused, or by its tags.
        Source: Patroni's ``Ha.is_failover_possible`` and ``Tags.nofailover``.
        """
        looks = await asyncio.gather(*(self._probe_member(node) for node in self.spec.nodes))
        reasons = {}
        for node, look in zip(self.spec.nodes, looks, strict=True):
            if look.server is not None and not look.server.in_recovery:
                continue
            tags = look.manager.field("tags") if look.manager is not None else None
            if not self.lab.hosts[node.name].is_on:
                reasons[node.name] = "its host is powered off"
            elif look.manager is None:
                reasons[node.name] = "Patroni is not responding"
            elif look.manager.field("pause"):
                reasons[node.name] = "Patroni is paused, so automatic failover is disabled"
            elif look.server is None:
                reasons[node.name] = "PostgreSQL is not responding"
            elif isinstance(tags, Mapping) and not settings.may_lead(tags):
                reasons[node.name] = "it is tagged nofailover or has failover priority 0"
        return reasons

    def copies_slot(self, slot: str) -> bool:
        """Return whether a slot is one of Patroni's permanent slots."""
        slots = PATRONI.of(self.spec).get("slots")
        return isinstance(slots, dict) and slot in slots

    async def is_candidate(self, node: str) -> bool:
        """Return whether a node's tags, as recorded in etcd, allow its promotion. Raises ClusterError."""
        return settings.may_lead(await self._tags(node))

    async def set_candidate(self, node: str, on: bool) -> None:
        """Change a node's ``nofailover`` tag, reload its Patroni, and wait until the change appears in etcd."""
        host = self.lab.hosts[node]
        try:
            document = json.loads(await host.get(MEMBER_FILE))
            tags = {key: value for key, value in document.get("tags", {}).items() if key != "nofailover"}
            if settings.may_lead(tags) is not on:  # an explicit nofailover overrides failover_priority
                tags["nofailover"] = not on
            document["tags"] = tags
            await host.put(MEMBER_FILE, json.dumps(document, indent=1).encode())
        except (OSError, ValueError) as error:
            raise ClusterError(f"cannot change the failover tags of {node}: {error}") from error
        await self.reload(node)

        async def unmet() -> str:
            tags = await self._tags(node)
            return "" if settings.may_lead(tags) is on else f"the node's tags are still {dict(tags)}"

        await wait_for(
            unmet, MOVE_TIMEOUT_S, f"{node} to become {'eligible' if on else 'ineligible'} for promotion"
        )

    async def reload(self, node: str) -> None:
        """Make Patroni reload its configuration file in its next HA cycle. Raises ClusterError if it refuses."""
        try:
            answer = await self.rest(node, "POST", "/reload", timeout_s=ASK_TIMEOUT_S)
        except OSError as error:
            raise ClusterError(f"cannot reload Patroni on {node}: {error}") from error
        if answer.status not in (200, 202):
            raise ClusterError(f"Patroni on {node} refused to reload: {answer.status} {answer.body}")

    async def restart(self, node: str) -> None:
        """Restart a node's PostgreSQL through Patroni. Raises ClusterError if it refuses."""
        try:
            answer = await self.rest(node, "POST", "/restart", {}, timeout_s=MOVE_TIMEOUT_S)
        except OSError as error:
            # Patroni answers only after the restart. If the request timed out but Patroni is alive, the restart is
            # stuck.
            is_stuck = isinstance(error, TimeoutError) and await self.manager(node) is not None
            kind = StalledError if is_stuck else ClusterError
            raise kind(f"Patroni on {node} did not respond to the restart request: {error!r}") from error
        raise_if_unfinished(answer, "restart")
        if answer.status != 200:
            raise ClusterError(f"Patroni did not restart {node}: {answer.status} {answer.body}")

    async def started_at(self, node: str) -> str | None:
        """Return the postmaster's start time as Patroni reports it, or None if Patroni or PostgreSQL is down."""
        answer = await self.manager(node)
        started = None if answer is None else answer.field("postmaster_start_time")
        return None if started is None else str(started)

    # Nodes and settings

    async def set_parameters(self, parameters: Mapping[str, str]) -> None:
        """Set PostgreSQL parameters in the dynamic configuration, and wait until the nodes have read them.

        There is no wait for a node that does not respond or has a restart pending.
        """
        asked = int(time.time())
        await self.configure({"postgresql": {"parameters": dict(parameters)}})

        async def unmet() -> str:
            for node in self.spec.nodes:
                answer = await self.manager(node.name)
                if answer is None:
                    continue  # a stopped Patroni reads the configuration when it starts
                if answer.field("pending_restart"):
                    continue
                seen = answer.field("dcs_last_seen")
                # Allow an extra second: dcs_last_seen is in whole seconds, and Patroni applies what it has read only
                # at the end of that HA cycle.
                if not isinstance(seen, int) or seen <= asked + 1:
                    return f"{node.name} has not applied the settings"
            return ""

        await wait_for(
            unmet,
            settings.timing(self.spec).loop_wait * 2 + READ_MARGIN_S,
            "Patroni to apply the new settings",
        )

    async def configure(self, change: settings.Document) -> None:
        """Patch Patroni's dynamic configuration in the main cluster, and in the standby cluster if there is one.

        Raises ClusterError if no node of one of these clusters accepts the change.
        """
        for site in sites(self.spec):
            await self._configure(site, change)

    async def _configure(self, site: Site, change: settings.Document) -> None:
        said = "no Patroni node is reachable"
        for node in site.nodes:
            try:
                answer = await self.rest(node.name, "PATCH", "/config", change, timeout_s=ASK_TIMEOUT_S)
            except OSError:
                continue
            if answer.status == 200:
                return
            said = f"{node.name}: {answer.status} {answer.body}"
        raise ClusterError(f"cannot apply the Patroni configuration change {json.dumps(change)}: {said}")

    async def set_paused(self, on: bool) -> None:
        """Turn Patroni's maintenance mode on or off, and wait until every responding node reports the change.

        Source: Patroni documentation, "Pause/Resume mode for the cluster".
        """
        await self.configure({"pause": True if on else None})

        async def unmet() -> str:
            answers = [(node.name, await self.manager(node.name)) for node in self.spec.nodes]
            behind = [
                name
                for name, answer in answers
                if answer is not None and bool(answer.field("pause")) is not on
            ]
            return f"the change is still pending on {', '.join(behind)}" if behind else ""

        loops_s = settings.timing(self.spec).loop_wait * 2 + READ_MARGIN_S
        await wait_for(unmet, loops_s, f"Patroni to be {'paused' if on else 'active'} on every node")

    async def reseed(self, node: str) -> None:
        """Reinitialize a node from the primary, and wait until it streams again."""
        host = await self.require_reseedable(node)
        await self.start_node(node)
        data = host.folder / "data"
        if data.is_dir():
            await host.put(f"data/{OLD_DATA}", b"")

        body = {"force": True, "from_leader": True}
        refused = partial(self.refusal, node, "POST", "/reinitialize", body, ASK_TIMEOUT_S)
        await wait_for_with_logs(
            refused, REST_TIMEOUT_S, f"Patroni on {node} to accept the reinitialize request", self, [node]
        )

        async def unmet() -> str:
            if (data / OLD_DATA).exists():
                return "the old data directory still exists"
            return await self._not_streaming(node)

        await wait_for_with_logs(
            unmet, COPY_TIMEOUT_S, f"{node} to start streaming after the reseed", self, [node]
        )

    async def forget_data(self) -> None:
        """Delete the etcd keys about the cluster's data. Every Patroni must be stopped. Raises ConnectionError."""
        for name in ("initialize", "leader", "sync", "status", "history"):
            await etcd.delete(self.lab, self.site.dcs, self.site.key(name), scaled(ASK_TIMEOUT_S))

    async def discard_data(self) -> None:
        """Delete the data directories of ``site``, and the etcd keys about that data.

        All nodes must be stopped. Raises ConnectionError if etcd is unreachable.
        """
        await self.forget_data()
        for node in self.site.nodes:
            await asyncio.to_thread(
                shutil.rmtree, self.lab.hosts[node.name].folder / "data", ignore_errors=True
            )

    async def add_node(self, node: NodeSpec) -> None:
        """Create a host for a node and wait until Patroni has cloned it. Raises ClusterError or HostError."""
        await self.join_host(node)
        await self.start_node(node.name)
        await self.wait_until_streaming(node.name)

    async def remove_node(self, node: str) -> None:
        """Shut a node down cleanly, and delete its host, its member key and its replication slots."""
        # Imported here, because most commands do not need Patroni.
        from patroni.dcs import slot_name_from_member_name

        spec, site = self.spec, site_of(self.spec, node)
        left = [other for other in spec.nodes if other.name != node]
        if self.lab.hosts.get(node) is not None:
            await self.require_standby(node, "removed", must_be_on=False)
            if (spec.sync == "strict" or spec.sync_strict) and len(left) == 1:
                raise ClusterError(
                    f"cannot remove {node}: it is the last standby, and sync=strict blocks writes without a standby",
                    hint="add another standby first with `outlast add-node`",
                )
            await self.stop_node(node)
            await self.lab.remove_host(node)
        primary = await self.primary()
        self.spec = without_node(spec, node, primary or left[0].name)
        await etcd.delete(self.lab, site.dcs, site.key(f"members/{node}"))
        await self._forget_slot(slot_name_from_member_name(node))

    async def require_standby(self, node: str, act: str, *, must_be_on: bool = True) -> Host:
        """Return a standby's host.

        Raises ClusterError if the node is a primary or holds the leader key, or if etcd is unreachable.
        """
        view = await self.view()
        try:
            leader = await self.leader_record()
        except ConnectionError as error:
            raise ClusterError(
                "cannot change the cluster: etcd is unreachable",
                hint="run `outlast doctor` to diagnose the problem",
            ) from error
        return self.standby_host(node, act, view.primary, leader, *view.primaries, must_be_on=must_be_on)

    async def wait_until_streaming(self, node: str) -> None:
        """Wait until a node is a healthy streaming standby. On a timeout, raise ClusterError with its log tail."""
        await wait_for_with_logs(
            lambda: self._not_streaming(node), COPY_TIMEOUT_S, f"{node} to start streaming", self, [node]
        )

    # Helpers

    async def _ask_to_move(self, asked: str, action: str, **nodes: str | None) -> None:
        try:
            await self.api(asked).move(action, MOVE_TIMEOUT_S, **nodes)
        except MoveRefusedError as error:
            raise ClusterError(error.message, hint=await self._who_may_lead(nodes["candidate"])) from None

    async def _who_may_lead(self, target: str | None) -> str | None:
        """Return a hint for a refused promotion: why ``target`` is ineligible, or which standbys are eligible."""
        if target is not None and (reason := (await self.obstacles()).get(target)):
            return f"{target} cannot be promoted: {reason}"
        if self.spec.sync == "off" or not (able := await self.sync_record()):
            return None
        return f"with sync={self.spec.sync}, only a synchronous standby can be promoted; choose {able}"

    async def _sync_unknown(self) -> str:
        """Return the reason to keep waiting, or "" if sync is off or a synchronous standby is recorded in etcd.

        The record appears a few seconds after the standby becomes synchronous, and Patroni switches over only
        to a recorded standby. Source: https://patroni.readthedocs.io/en/latest/replication_modes.html
        """
        if self.spec.sync == "off" or await self.sync_record():
            return ""
        return "no synchronous standby is recorded"

    async def _new_leader(self, old: str | None) -> str:
        """Wait until a node other than ``old`` holds the leader key and is the primary. Return its name."""
        leader: str | None = None

        async def unmet() -> str:
            nonlocal leader
            leader = await self._leader_or_none()
            return (
                ""
                if leader not in (None, old) and await self.primary() == leader
                else f"{leader or 'no node'} holds the leader key"
            )

        await wait_for(unmet, MOVE_TIMEOUT_S, "the new primary")
        assert leader is not None
        return leader

    async def _tags(self, node: str) -> Mapping[str, object]:
        """Return a member's tags from etcd, which is where the leader reads them when it selects candidates."""
        site = site_of(self.spec, node)
        try:
            record = json.loads(await etcd.get(self.lab, site.dcs, site.key(f"members/{node}")) or "{}")
        except (ConnectionError, ValueError) as error:
            raise ClusterError(f"cannot read the member key of {node} from etcd: {error}") from error
        tags = record.get("tags")
        return tags if isinstance(tags, dict) else {}

    async def _forget_slot(self, slot: str) -> None:
        """Make Patroni drop a removed member's replication slot on every node.

        This briefly sets member_slots_ttl to 0, which drops the slots of all absent members. It therefore
        does nothing while another node is unhealthy, and the slot then expires after member_slots_ttl.
        """
        view = await self.view()
        if any(not node.healthy for node in view.nodes if node.role is not Role.DCS):
            return
        before = PATRONI.of(self.spec).get("member_slots_ttl")
        await self.configure({"member_slots_ttl": 0})

        async def held() -> str:
            for node in self.spec.nodes:
                connection = await self.connect(node.name)
                async with connection:
                    if slot in await slot_names(connection):
                        return f"the slot still exists on {node.name}"
            return ""

        try:
            await wait_for(held, SLOT_TIMEOUT_S, f"replication slot {slot} to be dropped")
        finally:
            await self.configure({"member_slots_ttl": before})

    async def _not_streaming(self, node: str) -> str:
        view = await self.view()
        shown = view.node(node)
        return "" if shown.state == "streaming" and shown.healthy else f"its state is {shown.state}"
