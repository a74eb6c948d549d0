"""Erases a standby's data directory, and brings the node back by the user's method or the manager's documented one."""

from __future__ import annotations

import os
from functools import partial
from pathlib import Path
from shlex import quote
from typing import Any, Final, Protocol, cast

import psycopg

from outlast._internal.base.errors import UnavailableError
from outlast._internal.base.wording import joined
from outlast._internal.deployment.hosts import Stack
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.model.pg_auto_failover import AutoctlNode
from outlast._internal.deployment.model.pgpool import FIRST_STAGE, PgpoolInstance
from outlast._internal.deployment.services import HostService, running
from outlast._internal.drill.run.node_logs import end_of
from outlast._internal.lab.interfaces import operator_log
from outlast._internal.lab.interfaces.recovery import InconclusiveError, UsedMethod
from outlast._internal.lab.interfaces.wait import wait_for
from outlast._internal.places.as_written.production.autoctl_scripts import (
    recreation_script,
    settings_queries,
)
from outlast._internal.places.as_written.production.replica_methods import pgbackrest_methods
from outlast._internal.places.as_written.running.base_copy import base_copy_of
from outlast._internal.places.as_written.running.cluster import StackCluster
from outlast._internal.places.as_written.running.online_recovery import OnlineRecovery
from outlast._internal.places.as_written.running.replica_creation import ReplicaCreation
from outlast._internal.places.as_written.running.scripts import COPY_S, quoted, run_script
from outlast._internal.postgres.servers.remote_probe import one_line
from outlast._internal.results.history.coverage import BY_OPERATOR

_ERASE: Final = """
pg_ctl stop -s -m immediate -D "$data" 2>/dev/null || true
[ ! -d "$data" ] || find "$data/" -mindepth 1 -delete
"""
"""Shell code that empties a data directory. The rest of the host stays as it is, including what it links to."""
_UNTESTED_RECOVERY: Final = (
    "pcp_recovery_node is untested, because the primary's data directory lacks the script {}."
)
_KEPT_FILES: Final = (
    "after a rebuild of {}, you put back the files in its data directory that differ on other nodes: {}"
)
_OPERATORS_JOB: Final = "(an operator's job here)"


class QueriesMonitor(Protocol):
    async def query_monitor(self, query: str) -> list[Any]: ...


def erase_script(data: str) -> str:
    return f"data={quote(data)}{_ERASE}"


class NodeRebuild:
    """The rebuild of a node with repmgr or plain streaming. Each subclass has another manager's method."""

    def __init__(self, cluster: StackCluster, stack: Stack, node: str) -> None:
        self._cluster, self._stack, self._node = cluster, stack, node
        self._facts = cluster.facts["hosts"][node]

    @staticmethod
    def of(cluster: StackCluster, stack: Stack, node: str, primary: str) -> NodeRebuild:
        units = cluster.services(node)
        if "patroni" in units:
            return _PatroniRebuild(cluster, stack, node)
        if "pg_autoctl" in units:
            return _KeeperRebuild(cluster, stack, node)
        if pool := _recovering_pool(cluster, stack, primary):
            return _PgpoolRebuild(cluster, stack, node, OnlineRecovery(cluster, stack, pool, primary))
        return NodeRebuild(cluster, stack, node)

    async def run(self, primary: str) -> None:
        if any(node.value("barman_host") for node in Deployment.of(self._stack).repmgr_nodes):
            raise UnavailableError("repmgr clones from Barman, which Outlast cannot test")
        await self._cluster.runbook().rebuild(self._node, primary)

    async def method(self) -> UsedMethod:
        command = "repmgr standby clone" if "repmgrd" in self._facts["units"] else "pg_basebackup"
        pools = map(PgpoolInstance.as_run, running(self._stack, "pgpool"))
        script = next(filter(None, (pool.value(FIRST_STAGE) for pool in pools)), "")
        risk = script and _UNTESTED_RECOVERY.format(script)
        return UsedMethod(f"{command} {_OPERATORS_JOB}", BY_OPERATOR, risk, assumed=self._kept_files())

    def _kept_files(self) -> tuple[str, ...]:
        """Return the assumption that the operator has another copy of the files that no clone would bring back."""
        servers = {service.host.name: service.host for service in running(self._stack, "postgres")}
        host, data = servers[self._node], f"{self._facts['data'].rstrip('/')}/"
        names = [
            path.removeprefix(data)
            for path in sorted(host.matching(f"{data}*"))
            if host.origin_of(path) and any(other.text(path) != host.text(path) for other in servers.values())
        ]
        return (_KEPT_FILES.format(self._node, joined(names)),) if names else ()

    async def _stop_and_erase(self, program: str) -> None:
        stop = f"sudo systemctl stop {quote(self._facts['units'][program])}"
        await run_script(self._cluster.lab, self._node, f"{stop}\n{erase_script(self._facts['data'])}")

    async def _start(self, program: str) -> None:
        start = f"sudo systemctl start {quote(self._facts['units'][program])}"
        await run_script(self._cluster.lab, self._node, start)


class _PatroniRebuild(NodeRebuild):
    """Patroni tries its ``create_replica_methods`` in turn, as soon as it finds no data."""

    _log_before = ""

    async def run(self, primary: str) -> None:
        await self._stop_and_erase("patroni")
        self._log_before = self._log()[-500:]
        await self._start("patroni")

    def _log(self) -> str:
        path = self._cluster.log_files(self._node).get("patroni")
        return end_of(path).decode(errors="replace") if path else ""

    async def method(self) -> UsedMethod:
        log = self._log().rpartition(self._log_before)[2] if self._log_before else self._log()
        base_copy = await base_copy_of(self._cluster, self._node)
        node = Deployment.of(self._stack).patroni.node_on(self._node)
        attempt = ReplicaCreation(
            node=self._node,
            methods=node.replica_methods if node else (),
            restoring=pgbackrest_methods(self._stack, self._node),
            has_restore_command=bool(node and node.restore_command.text),
            log=log,
            backup_label=base_copy.get("LABEL", ""),
        )
        return attempt.used_method(partial(quoted, self._cluster.lab))


class _KeeperRebuild(NodeRebuild):
    """pg_auto_failover's manual drops such a node, and creates it again."""

    async def run(self, primary: str) -> None:
        deployment, lab = Deployment.of(self._stack), self._cluster.lab
        services = [
            service for service in deployment.running("pg_autoctl") if service.host.name == self._node
        ]
        (keeper,) = [node for node in map(AutoctlNode.of, services) if not node.is_monitor]
        unit = keeper.service.unit
        with operator_log.recording(lab.folder, "rejoin", self._node) as steps:
            await self._stop_and_erase("pg_autoctl")
            script = recreation_script(self._stack, keeper, self._cluster.spec.user)
            await run_script(
                lab, self._node, script, COPY_S, user=unit.get("User", "postgres"), unit=unit.name
            )
            steps.append("dropped the node, and created it again")
        await self._start("pg_autoctl")
        # Dropping a node may have lowered number_sync_standbys.
        for query in settings_queries(deployment.formation) if deployment.formation.stated else ():
            await self._tell_monitor(query)

    async def _tell_monitor(self, query: str) -> None:
        async def refusal() -> str:
            try:
                await cast("QueriesMonitor", self._cluster).query_monitor(query)
            except (psycopg.Error, OSError) as error:
                return one_line(error)
            return ""

        await wait_for(refusal, COPY_S, "the monitor to accept the formation's settings")

    async def method(self) -> UsedMethod:
        return UsedMethod(f"pg_autoctl drop node and create postgres {_OPERATORS_JOB}", BY_OPERATOR)


class _PgpoolRebuild(NodeRebuild):
    """An operator runs pcp_recovery_node."""

    def __init__(self, cluster: StackCluster, stack: Stack, node: str, recovery: OnlineRecovery) -> None:
        super().__init__(cluster, stack, node)
        self._recovery = recovery

    async def run(self, primary: str) -> None:
        if obstacle := self._recovery.setup.obstacle:
            raise InconclusiveError(obstacle)
        with operator_log.recording(self._cluster.lab.folder, "rejoin", self._node) as steps:
            await self._stop_and_erase("postgres")
            await self._recovery.run(self._node)
            steps.append(f"ran the online recovery on {primary}")

    async def method(self) -> UsedMethod:
        return await self._recovery.method(f"pcp_recovery_node {_OPERATORS_JOB}")


def _recovering_pool(cluster: StackCluster, stack: Stack, primary: str) -> HostService | None:
    """Return a Pgpool-II with an online recovery, or None if the user may only have left its script out."""
    data = cluster.path_on_this_machine(primary, Path(cluster.facts["hosts"][primary]["data"]))
    for pool in running(stack, "pgpool"):
        script = PgpoolInstance.as_run(pool).value(FIRST_STAGE)
        is_given = script.startswith("/") or os.path.lexists(data / script)
        if script and is_given and primary in cluster.runbook().numbers(pool):
            return pool
    return None
