"""SQL helpers for suite tests: read and write on one node, wait for a new primary, and compare replicas.

The connections bypass the lab's network, so a test can reach a node that its peers cannot. To test what clients
experience during a network fault, use a drill instead.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Sequence
from dataclasses import replace
from typing import Any, Final

import psycopg

from outlast._internal.base.clock import now_ns, seconds_between
from outlast._internal.base.errors import ClusterError, HostError
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.drill.run.timeout_cause import timeout_cause
from outlast._internal.experiments.suites.suite import Stage, expect
from outlast._internal.experiments.suites.toolkit import primary, standbys, within_limit
from outlast._internal.lab.interfaces.base import HasServers
from outlast._internal.lab.interfaces.registry import system
from outlast._internal.lab.interfaces.safety import ConfinesLoad
from outlast._internal.lab.interfaces.wait import wait_for
from outlast._internal.postgres.servers import contents
from outlast._internal.postgres.servers.commits import ROLE_COMMIT
from outlast._internal.postgres.servers.probed import ProbedServers
from outlast._internal.postgres.servers.views import COMMIT_SETTING, IS_PRIMARY, Connection, within
from outlast._internal.results.checkers.base import Finding

STATEMENT_TIMEOUT_S: Final = 15.0
_STANDBY_WAIT_S: Final = 45.0
"""The extra time for a commit, in which a manager can replace a synchronous standby that has failed."""
LOOK_TIMEOUT_S: Final = 1.0
POLL_S: Final = 0.05
FAILOVER_S_MAX: Final = 30.0
"""The longest that a failover may take, except on a system that is known to fail over slowly."""
Row = tuple[Any, ...]


async def ask(stage: Stage, node: str, query: str, *params: object, timeout_s: float = 5.0) -> list[Row]:
    """Run a query on a node as the application's role. Raises ClusterError with the server's message."""
    try:
        connection = await _connect(stage, node, timeout_s)
        async with connection:
            return await _execute(connection, query, params)
    except (psycopg.Error, OSError, HostError) as error:
        raise ClusterError(f"cannot query {node}: {str(error).strip()}") from error


async def ask_above(stage: Stage, node: str, query: str, *params: object) -> list[Row]:
    """Run a query on a node as the superuser. Raises ClusterError with the server's message."""
    cluster = stage.cluster
    assert isinstance(cluster, HasServers)
    try:
        connection = await cluster.connect(node, database=cluster.spec.database, timeout_s=scaled(5.0))
        async with connection:
            return await _execute(connection, query, params)
    except (psycopg.Error, OSError, HostError) as error:
        raise ClusterError(f"cannot query {node}: {str(error).strip()}") from error


async def write(stage: Stage, node: str, *statements: tuple[str, Sequence[object]]) -> None:
    """Run statements on a node one by one, as the application's role and with its ``synchronous_commit``.

    Raises ClusterError with the server's message, or if a commit waits too long for a standby. A cancelled wait
    raises ClusterError too. In that case the server itself reports success, and only warns that the transaction is
    committed locally.
    """
    unwaited: list[str] = []
    try:
        commit = await application_commit(stage, node)
        connection = await _connect(stage, node, STATEMENT_TIMEOUT_S)
        hear_local_commits(connection, unwaited)
        async with connection:
            await _execute(connection, "SELECT set_config('synchronous_commit', %s, false)", (commit,))
            for text, params in statements:
                await _execute(connection, text, params)
    except (psycopg.Error, OSError, HostError) as error:
        raise ClusterError(f"cannot write to {node}: {str(error).strip()}") from error
    if unwaited:
        raise ClusterError(f"{node} committed a write that may not have reached a standby: {unwaited[0]}")


def hear_local_commits(connection: Connection, told: list[str]) -> None:
    """Append the server's warning to ``told`` whenever a commit's wait for a standby is cancelled."""

    def hear(notice: psycopg.errors.Diagnostic) -> None:
        if "committed locally" in (notice.message_detail or ""):
            told.append(notice.message_primary or "")

    connection.add_notice_handler(hear)


async def make_table(stage: Stage, table: str, columns: str) -> None:
    """Drop and recreate a table on the primary."""
    await write(
        stage,
        await primary(stage),
        (f"DROP TABLE IF EXISTS {table}", ()),
        (f"CREATE TABLE {table} ({columns})", ()),
    )


async def writable_nodes(stage: Stage) -> list[str]:
    """Return the nodes that respond and are not in recovery."""

    async def writable(node: str) -> bool:
        try:
            rows = await ask(stage, node, IS_PRIMARY, timeout_s=LOOK_TIMEOUT_S)
        except ClusterError:
            return False
        return bool(rows[0][0])

    nodes = [node.name for node in stage.cluster.spec.nodes]
    answers = await asyncio.gather(*(writable(node) for node in nodes))
    return [node for node, yes in zip(nodes, answers, strict=True) if yes]


async def new_primary(stage: Stage, old: str, since_ns: int, timeout_s: float) -> tuple[str, float]:
    """Wait until a node other than ``old`` accepts a write. Return that node and the seconds since ``since_ns``.

    The write waits for any synchronous standbys, so this is roughly the downtime that a retrying client would see.
    Raises ClusterError.
    """
    others = [node.name for node in stage.cluster.spec.nodes if node.name != old]
    taker = ""

    async def missing() -> str:
        nonlocal taker
        for node in others:
            try:
                (row,) = await ask(stage, node, IS_PRIMARY, timeout_s=LOOK_TIMEOUT_S)
                if row[0]:
                    await write(
                        stage,
                        node,
                        ("CREATE TABLE IF NOT EXISTS outlast_beat (at timestamptz)", ()),
                        ("INSERT INTO outlast_beat VALUES (now())", ()),
                    )
                    taker = node
                    return ""
            except ClusterError as error:
                last = error.message
            else:
                last = f"{node} is a standby"
        return last

    await wait_for(missing, timeout_s, f"a node other than {old} to accept writes")
    return taker, round(seconds_between(since_ns, now_ns()), 3)


def failover_finding(stage: Stage, took_s: float, summary: str, *, is_abrupt: bool = False) -> Finding:
    """Return the finding on how long a failover took.

    The limit is 30 s. For a system that is known to fail over slowly, the limit is the sum of its timeouts if that is
    longer.

    Args:
        is_abrupt: Whether the primary failed without a clean stop, so that the manager had to wait for a timeout. Only
            then can a failover that exceeds the limit be attributed to the configured timeouts.
    """
    spec, model = stage.cluster.spec, stage.cluster.model
    slow = system(spec.system).fails_over_slowly and model.outage_s > FAILOVER_S_MAX
    limit = model.outage_s if slow else FAILOVER_S_MAX
    if slow:
        summary += f" (limit derived from the configured timeouts: {model.reason})"
    finding = within_limit("failover_s", took_s, limit, summary, unit=" s")
    if is_abrupt and limit < took_s <= model.outage_s:
        return replace(finding, cause=timeout_cause(spec, model, limit))
    return finding


async def on_every_node(
    stage: Stage, query: str, expected: Row, timeout_s: float
) -> tuple[float, dict[str, Row]]:
    """Wait until ``query`` returns the row ``expected`` on every node.

    Returns:
        The seconds that this took, and each node's last result. A timeout is not an error.
    """
    began, bound_s = now_ns(), scaled(timeout_s)
    nodes = [node.name for node in stage.cluster.spec.nodes]
    seen: dict[str, Row] = {}

    async def ask_node(node: str) -> None:
        while True:
            with contextlib.suppress(ClusterError):
                rows = await ask(stage, node, query)
                seen[node] = rows[0] if rows else ()
            if seen.get(node) == expected or seconds_between(began, now_ns()) > bound_s:
                return
            await asyncio.sleep(POLL_S)

    await asyncio.gather(*(ask_node(node) for node in nodes))
    for node in nodes:
        seen.setdefault(node, ())  # The node never responded.
    return round(seconds_between(began, now_ns()), 3), seen


def same_everywhere(name: str, seen: dict[str, Row], expected: Row, nodes: int, summary: str) -> Finding:
    """Return a finding that passes if all ``nodes`` nodes returned the expected row."""
    wrong = {node: row for node, row in seen.items() if row != expected}
    told = f"{summary} on {len(seen) - len(wrong)} of {nodes} nodes" + (f"; {wrong}" if wrong else "")
    return expect(name, not wrong and len(seen) == nodes, told, len(seen) - len(wrong), nodes)


async def replicas_equal(stage: Stage, timeout_s: float = 30.0) -> Finding:
    """Return a finding that passes if ``contents.compare`` finds no difference between primary and standbys."""
    cluster = stage.cluster
    assert isinstance(cluster, HasServers)

    async def connect(node: str, database: str) -> Connection:
        assert isinstance(cluster, HasServers)
        return await cluster.connect(node, database=database, timeout_s=timeout_s)

    only = (cluster.spec.database, cluster.load_schema) if isinstance(cluster, ConfinesLoad) else None
    try:
        differences = await contents.compare(
            connect, await primary(stage), await standbys(stage), timeout_s, only
        )
    except (psycopg.Error, OSError, TimeoutError) as error:
        raise ClusterError(f"cannot compare the nodes: {str(error).strip()}") from error
    summary = "; ".join(
        f"{difference.node} differs in {', '.join(difference.tables)}" for difference in differences
    )
    return expect(
        "replicas_equal",
        not differences,
        summary or "all tables are identical on every node",
        not differences,
        True,
    )


async def _execute(connection: Connection, query: str, params: Sequence[object] | None = None) -> list[Row]:
    """Run a statement, and return its rows, if any. Raises psycopg.Error or TimeoutError.

    The client has its own timeout, because statement_timeout does not end a commit's wait for a synchronous standby.
    """
    timeout_s = scaled(STATEMENT_TIMEOUT_S + _STANDBY_WAIT_S)
    cursor = await within(connection, connection.execute(query.encode(), params), timeout_s)
    return [] if cursor.description is None else await cursor.fetchall()


async def application_commit(stage: Stage, node: str) -> str:
    """Return the application's ``synchronous_commit`` on a node. Outlast's own sessions override it with ``local``."""
    cluster, spec = stage.cluster, stage.cluster.spec
    if isinstance(cluster, ProbedServers) and cluster.synchronous_commit:
        return cluster.synchronous_commit
    assert isinstance(cluster, HasServers)
    async with await cluster.connect(
        node, database=spec.database, timeout_s=scaled(STATEMENT_TIMEOUT_S)
    ) as connection:
        of_role = ROLE_COMMIT.format(user=spec.user, database=spec.database).as_string(connection)
        try:
            rows = await _execute(connection, of_role) or await _execute(connection, COMMIT_SETTING)
        except psycopg.errors.InsufficientPrivilege:
            rows = []  # This role cannot read pg_file_settings, so assume PostgreSQL's default.
    return str(rows[0][0]) if rows else "on"


async def _connect(stage: Stage, node: str, timeout_s: float) -> Connection:
    cluster = stage.cluster
    assert isinstance(cluster, HasServers)
    return await cluster.connect(
        node, database=cluster.spec.database, user=cluster.spec.user, timeout_s=scaled(timeout_s)
    )
