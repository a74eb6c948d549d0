"""Suite ``sites``: tests for clusters that span several data centres. See docs/guides/scenarios.md.

Some cases use a layout or settings under which their drill is expected to fail.
"""

from __future__ import annotations

import statistics
from collections.abc import Sequence
from functools import partial
from typing import Final

import psycopg

from outlast._internal.base.errors import ClusterError
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.experiments.suites import toolkit
from outlast._internal.experiments.suites.suite import Stage, SuiteCheck, expect
from outlast._internal.lab.hosts.base import Program
from outlast._internal.lab.interfaces.base import HasServers, Role
from outlast._internal.lab.interfaces.credentials import PASSFILE
from outlast._internal.lab.interfaces.wait import wait_for
from outlast._internal.lab.routes.registry import route
from outlast._internal.postgres.builds.chosen import postgres_of
from outlast._internal.postgres.servers.seed import POSTGRES_UID
from outlast._internal.postgres.servers.server import NODE_SETTING
from outlast._internal.postgres.servers.views import fetch_within
from outlast._internal.postgres.suites import queries
from outlast._internal.results.checkers.base import Finding

DELAYS_MS: Final = (10, 25, 50)
"""Typical one-way latencies across a region, a continent and an ocean."""
COMMITS: Final = 31
READS: Final = 4
"""The number of consecutive reads that a test makes.

Each read uses a new connection, and there are enough for a round-robin proxy to use every standby.
"""
_A, _B, _C = "pg-node-1", "pg-node-2", "pg-node-3"


async def _commit_s(stage: Stage, synchronous_commit: str) -> float:
    """Return the median commit latency on the initial primary, in seconds. Raises ClusterError."""
    cluster = stage.cluster
    assert isinstance(cluster, HasServers)
    timeout_s = scaled(queries.STATEMENT_TIMEOUT_S)
    try:
        async with await cluster.connect(_A, timeout_s=timeout_s) as connection:
            await connection.execute(
                "SELECT set_config('synchronous_commit', %s, false)", (synchronous_commit,)
            )
            commit = partial(
                fetch_within, connection, "SELECT pg_logical_emit_message(true, 'outlast', '')", timeout_s
            )
            return statistics.median([await toolkit.timed(commit) for _ in range(COMMITS)])
    except (psycopg.Error, TimeoutError) as error:
        raise ClusterError(f"cannot commit on {_A}: {error}") from error


async def _commit_latency(stage: Stage) -> Sequence[Finding]:
    usual_s, findings = await _commit_s(stage, "on"), []
    for delay_ms in DELAYS_MS:
        async with toolkit.injected(stage, "net_delay", (_A,), peers=_B, delay_ms=delay_ms):
            remote_s, local_s = await _commit_s(stage, "on"), await _commit_s(stage, "local")
        trip_s, at = 2 * delay_ms / 1000, f"commit time with {delay_ms} ms of one-way latency"
        limit = partial(toolkit.within_limit, unit=" s")
        findings += [
            limit(f"waits_at_{delay_ms}ms", remote_s, trip_s, f"synchronous {at}", at_least=True),
            limit(
                f"commit_at_{delay_ms}ms_s", remote_s, round(usual_s + 1.5 * trip_s, 3), f"synchronous {at}"
            ),
            limit(f"local_at_{delay_ms}ms_s", local_s, round(usual_s + 0.5 * trip_s, 3), f"local {at}"),
        ]
    return findings


async def _read_at(stage: Stage, kind: str) -> str:
    """Run a read from a lab host, and return the name of the node that served it, or else the error message.

    ``kind`` selects how the client connects: ``libpq`` or ``haproxy``.
    """
    host, psql = stage.cluster.lab.hosts[_A], postgres_of(stage.cluster.spec).program("psql")
    argv = [psql, "-XAtc", f"SHOW {NODE_SETTING}", route(stage.cluster, kind, Role.STANDBY).dsn]
    client = Program("psql", argv, "log/psql.log", {"PGPASSFILE": str(host.folder / PASSFILE)}, POSTGRES_UID)
    done = await host.run(client, timeout_s=queries.STATEMENT_TIMEOUT_S)
    return (done.stdout + done.stderr).strip()


async def _reads_go_to(stage: Stage, name: str, node: str) -> Finding:
    async def unmet() -> str:
        for kind in ("libpq", "haproxy"):
            if others := {await _read_at(stage, kind) for _ in range(READS)} - {node}:
                return f"reads through {kind} went to {', '.join(sorted(others))}"
        return ""

    await wait_for(unmet, queries.FAILOVER_S_MAX, f"all reads to go to {node}")
    return expect(name, True, f"all reads through libpq and HAProxy go to {node}")


async def _preferred_zone(stage: Stage) -> Sequence[Finding]:
    before = await _reads_go_to(stage, "in_zone", _C)
    async with toolkit.injected(stage, "host_power_off", (_C,)):
        meanwhile = await _reads_go_to(stage, "zone_lost", _B)
    await toolkit.wait_healthy(stage)
    return [before, meanwhile, await _reads_go_to(stage, "zone_back", _C)]


CHECKS: Final = (
    SuiteCheck(
        "commit-latency",
        "A synchronous commit takes one round trip to the other site, while a local commit does not",
        _commit_latency,
        needs=("has-servers",),
        settings=(
            "profile=fast",
            "ports={}",
            "nodes=2",
            "sync=on",
            f"zones={{a: [{_A}], b: [{_B}]}}",
            "links={}",
        ),
    ),
    SuiteCheck(
        "preferred-zone",
        "Reads use the preferred zone, move elsewhere while it is down, and return when it recovers",
        _preferred_zone,
        needs=("has-servers",),
        settings=(
            "profile=fast",
            "ports={}",
            "nodes=3",
            "services=[{name: haproxy, kind: haproxy}]",
            f"zones={{a: [{_A}], b: [{_B}], c: [{_C}]}}",
            "links={}",
            "prefer_zone=c",
        ),
    ),
)
