"""Prepares an SQL workload: checks the cluster, creates the tables, and configures each worker's connection."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Final, Protocol, runtime_checkable

import psycopg
from psycopg.conninfo import make_conninfo

from outlast._internal.base.clock import now_ns
from outlast._internal.base.config import ClusterSpec, NodeSpec, WorkloadSpec
from outlast._internal.base.errors import ClusterError, UnavailableError
from outlast._internal.base.timeout_scaling import scaled, scaled_deadline_ns
from outlast._internal.drill.workloads.base import LoadContext
from outlast._internal.drill.workloads.config import WorkerConfig
from outlast._internal.lab.interfaces.base import Cluster, HasServers, Role
from outlast._internal.lab.interfaces.credentials import PASSFILE
from outlast._internal.lab.interfaces.remote import SESSION_QUERY_TIMEOUT_S, SESSION_RATE_PER_S, PinsSessions
from outlast._internal.lab.interfaces.safety import ConfinesLoad
from outlast._internal.lab.routes.registry import carries_prepared, check_route, route
from outlast._internal.postgres.clients.client_timeouts import with_timeouts
from outlast._internal.postgres.servers.dsn import multi_host_dsn
from outlast._internal.postgres.servers.settings import POSTGRES_PORT
from outlast._internal.postgres.servers.views import Connection
from outlast._internal.postgres.workloads.sql import NeedsSuperuser, OnReadOnly, Paced, SendsSql

_PRIMARY_TIMEOUT_S: Final = 5.0
_PRIMARY_POLL_S: Final = 0.25
SETUP_TIMEOUT_S: Final = 10.0
PACED_LATE_MAX_S: Final = 2.0
"""How many seconds late a ``Paced`` workload may send an operation.

A ``Paced`` workload follows its own schedule, which has bursts, so some operations wait for earlier ones. Like the
application that it simulates, the workload falls behind when a commit is slow, and then catches up.
"""


@runtime_checkable
class _NamesServers(Protocol):
    """A cluster that supplies its clients' connection details, because Outlast did not configure its servers.

    These two methods are a subset of ``ConfinesLoad``, which documents them.
    """

    def confine(self, config: WorkerConfig) -> WorkerConfig: ...

    def pinned_dsn(self, node: str) -> str: ...


@runtime_checkable
class _GuardsWrites(Protocol):
    """A cluster that adds its own safety checks to the statements that create a workload's tables."""

    def guarded_setup(self, statements: Sequence[str]) -> Sequence[str]: ...


def check_servers(workload: SendsSql, spec: ClusterSpec) -> None:
    """Raise UnavailableError if the system has no PostgreSQL servers. Needs no lab."""
    if not spec.traits.has_servers:
        raise _no_servers(workload, spec)


def check_access(workload: SendsSql, cluster: Cluster, kind: str) -> None:
    """Raise UnavailableError if the cluster has no PostgreSQL servers, or lacks the route ``kind``, such as haproxy."""
    if not isinstance(cluster, HasServers):
        raise _no_servers(workload, cluster.spec)
    check_route(cluster, kind)


def _no_servers(workload: SendsSql, spec: ClusterSpec) -> UnavailableError:
    return UnavailableError(
        f"the workload {workload.name} requires PostgreSQL, which {spec.system} does not use",
        hint="use the log or kv workload for other protocols",
    )


async def create_tables(workload: SendsSql, cluster: Cluster, statements: Sequence[str] = ()) -> None:
    """Run a workload's ``setup`` on the primary, or ``statements`` instead if there are any.

    Raises ClusterError, or UnavailableError for an unsupported feature, such as a missing extension.
    """
    assert isinstance(cluster, HasServers)
    deadline = scaled_deadline_ns(_PRIMARY_TIMEOUT_S)
    while (primary := (await cluster.view()).primary) is None:  # one probe can time out on a busy machine
        if now_ns() > deadline:
            raise ClusterError("cannot create the workload's tables: no node accepts writes")
        await asyncio.sleep(_PRIMARY_POLL_S)
    database, user = cluster.spec.database, cluster.spec.user
    setup = statements or workload.setup
    if isinstance(cluster, _GuardsWrites):
        setup = cluster.guarded_setup(setup)
    try:
        if isinstance(workload, NeedsSuperuser) and not statements:
            above = await cluster.connect(primary, database=database, timeout_s=scaled(SETUP_TIMEOUT_S))
            async with above:
                await _execute(above, workload.superuser_setup)
        connection = await cluster.connect(
            primary, database=database, user=user, timeout_s=scaled(SETUP_TIMEOUT_S)
        )
        async with connection:
            await _execute(connection, setup)
    except psycopg.errors.FeatureNotSupported as error:
        raise UnavailableError(
            f"the workload {workload.name} requires a feature that is not available on {primary}: "
            f"{error.diag.message_primary}",
            hint="run `outlast ls workloads` to see each workload's requirements",
        ) from error
    except psycopg.Error as error:
        raise ClusterError(
            f"cannot create the tables for the workload {workload.name} on {primary}: {str(error).strip()}",
            hint="run `outlast ls workloads` to see each workload's requirements",
        ) from error


def connected(context: LoadContext, spec: WorkloadSpec, base: WorkerConfig) -> WorkerConfig:
    """Return a copy of ``base`` with the connection settings for the primary and the drill's client timeouts."""
    config = replace(
        base,
        dsn=route(context.cluster, context.route, Role.PRIMARY).dsn,
        passfile=str(context.host.folder / PASSFILE),
        pause_s=base.params.get("pause_ms", 0) / 1000,
        prepared=carries_prepared(context.route),
    )
    if isinstance(context.cluster, _NamesServers):
        config = context.cluster.confine(config)
    return with_timeouts(config, spec.timeouts)


async def sql_configs(
    workload: SendsSql, context: LoadContext, spec: WorkloadSpec, base: WorkerConfig
) -> list[WorkerConfig]:
    """Return the configurations of a workload's workers."""
    cluster = context.cluster
    base = connected(context, spec, base)
    if isinstance(workload, Paced):
        base = replace(base, rate_per_s=spec.rate_per_s or workload.rate_per_s, late_max_s=PACED_LATE_MAX_S)
    if isinstance(workload, OnReadOnly):
        nodes = read_only_nodes(cluster.spec)
        base = replace(base, rate_per_s=spec.rate_per_s and spec.rate_per_s / max(1, len(nodes)))
        pinned = [_pinned(cluster, base, node, "on") for node in nodes]
        return [with_timeouts(config, spec.timeouts) for config in pinned]
    configs = [base] if spec.clients.follow else []
    # The readers share one connection string. If it lists several hosts, the readers are spread over them.
    if readers := base.params.get("readers"):
        name, dsn = f"{spec.name}-readers", route(cluster, context.route, Role.STANDBY).dsn
        configs.append(replace(base, name=name, dsn=dsn, clients=readers, reads_only=True))
    if isinstance(cluster, ConfinesLoad):
        configs = [
            share for config in configs for share in _spread(config, await cluster.client_dsns(config.dsn))
        ]
    configs += _sessions(workload, cluster, spec, base)
    return [with_timeouts(config, spec.timeouts) for config in configs]


def pinned_rate_per_s(workload: object, cluster: Cluster, spec: WorkloadSpec) -> float | None:
    """Return the rate of each client that is pinned to a node.

    The result is 0 if there are no pinned clients, and None if they send as fast as they can (a closed loop).
    """
    share = None if spec.rate_per_s is None else spec.rate_per_s / max(1, spec.clients.follow)
    if spec.clients.pinned:
        return share
    # A `Paced` workload (one with its own schedule) gets no extra pinned clients, because it divides its rows among
    # a fixed number of clients.
    if spec.clients.states_pinned or not _pins_sessions(cluster) or isinstance(workload, Paced):
        return 0
    return min(share or SESSION_RATE_PER_S, SESSION_RATE_PER_S)


def _pins_sessions(cluster: Cluster) -> bool:
    return isinstance(cluster, PinsSessions) and cluster.pins_sessions


def _sessions(
    workload: SendsSql, cluster: Cluster, spec: WorkloadSpec, base: WorkerConfig
) -> Iterator[WorkerConfig]:
    """Yield a one-client worker configuration for each node, if the drill or the cluster asks for pinned clients."""
    rate = pinned_rate_per_s(workload, cluster, spec)
    if rate == 0:
        return
    for node in cluster.spec.nodes:
        config = replace(_pinned(cluster, base, node, "at"), clients=1, rate_per_s=rate)
        if _pins_sessions(cluster):
            config = replace(config, query_timeout_s=SESSION_QUERY_TIMEOUT_S)
        if not spec.clients.pinned and not workload.statement:
            # A workload without a single ``statement`` also reads, and its checkers would report reads from a standby
            # as stale. The drill did not ask for pinned clients, so keep this client off the standbys.
            config = replace(config, dsn=make_conninfo(config.dsn, target_session_attrs="read-write"))
        yield config


def _pinned(cluster: Cluster, base: WorkerConfig, node: NodeSpec, word: str) -> WorkerConfig:
    if isinstance(cluster, _NamesServers):
        dsn = cluster.pinned_dsn(node.name)
    else:
        dsn = multi_host_dsn([(node.address, POSTGRES_PORT)], cluster.spec.database, cluster.spec.user, "any")
    return replace(base, name=f"{base.name}-{word}-{node.name}", dsn=dsn, prepared=True)


async def _execute(connection: Connection, statements: Sequence[str]) -> None:
    for statement in statements:
        await connection.execute(statement.encode())


def _spread(config: WorkerConfig, dsns: Sequence[str]) -> Iterator[WorkerConfig]:
    """Divide a worker's clients and its rate among ``dsns``, each of which connects from a different machine."""
    for place, dsn in enumerate(dsns[: config.clients]):
        clients = len(range(place, config.clients, len(dsns)))
        rate = config.rate_per_s and config.rate_per_s * clients / config.clients
        name = f"{config.name}-from-{place + 1}" if place else config.name
        yield replace(config, name=name, dsn=dsn, clients=clients, rate_per_s=rate)


def read_only_nodes(spec: ClusterSpec) -> tuple[NodeSpec, ...]:
    """Return the read-only nodes or, if there are none, all nodes that start as standbys."""
    read_only = tuple(node for node in spec.nodes if node.role == "read-only")
    return read_only or tuple(node for node in spec.nodes if node.role == "standby")
