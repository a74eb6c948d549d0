"""Checks of leadership after a crash, without etcd, in pause mode and on a schedule.

Source: Patroni documentation.
"""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from typing import Final

from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.experiments.suites import toolkit
from outlast._internal.postgres.servers.views import IS_STANDBY
from outlast._internal.systems.patroni.features import PRIMARY_ROLE, UNIQUE_NAMES
from outlast._internal.systems.patroni.suite.script import (
    NODES,
    ONLY_B_SYNC,
    TABLE,
    A,
    B,
    C,
    PatroniScript,
    check,
    tagged,
)

TIMELINE: Final = "SELECT left(pg_walfile_name(pg_current_wal_lsn()), 8)"


async def _crash_restart(script: PatroniScript) -> None:
    """A crashed primary is restarted on the same timeline, and is replaced only if it cannot start."""
    await script.replicates(A, B, C)
    await script.kill(A, "postgres")
    await script.answers(f"{A} is back on timeline 1", A, TIMELINE, "00000001")
    await toolkit.wait_healthy(script.stage)
    await script.waits_for(A, B)
    await script.cluster.lab.hosts[A].put(
        "data/postgresql.auto.conf", b"shared_preload_libraries = 'missing'\n"
    )
    await script.kill(A, "postgres")
    await script.leads(B)
    await script.replicates(B, C)


async def _crash_failover(script: PatroniScript) -> None:
    """With primary_start_timeout=0, a PostgreSQL crash triggers a failover."""
    await script.waits_for(A, B)
    await script.replicates(A, B, C)
    await script.kill(A, "postgres")
    await script.leads(B)
    await script.replicates(B, A, C)


async def _rewind(script: PatroniScript) -> None:
    """A former primary that has diverged is rewound with pg_rewind."""
    await script.replicates(A, B, C)
    await script.kill(A, "patroni")
    await script.answers(f"{B} is promoted", B, IS_STANDBY, False)
    await script.write(A, f"INSERT INTO {TABLE} VALUES (-1)")
    await script.cluster.start_node(A)
    await script.logs(A, "running pg_rewind")
    await script.replicates(B, A)


async def _failover_priority(script: PatroniScript) -> None:
    """A standby with failover_priority 0 is never promoted."""
    await script.replicates(A, B, C)
    await script.post(A, "/failover", {"candidate": C}, 412)
    await script.cluster.stop_node(A)
    await script.leads(B)
    await script.cluster.stop_node(B)
    await script.is_not_promoted(C)


async def _failsafe(script: PatroniScript) -> None:
    """With failsafe_mode, the primary survives an etcd outage as long as it can reach every member."""
    cluster = script.cluster

    async def members() -> object:
        answer = await cluster.rest(A, "GET", "/failsafe")
        return [node for node in NODES if answer.field(node)]

    await script.sees("every node is a failsafe member", members, list(NODES))
    await script.waits_for(A, B)
    async with toolkit.injected(script.stage, "dcs_kill", [member.name for member in cluster.spec.dcs]):
        await script.logs(A, "failsafe mode is enabled")
        await script.keeps_leading(A)
        await script.replicates(A, B, C)
        await script.kill(C, "patroni", "postgres")
        await script.leads(None)
        await script.kill(A, "patroni", "postgres")
    await script.leads(B)
    await script.have_all_rows(B)


async def _failsafe_alone(script: PatroniScript) -> None:
    """With failsafe_mode, a single primary survives an etcd outage, and an unknown node is not promoted."""
    cluster = script.cluster

    async def is_member() -> bool:
        return bool((await cluster.rest(A, "GET", "/failsafe")).field(B))

    await script.sees(f"{B} is a failsafe member", is_member, True)
    await cluster.stop_node(B)
    await script.sees(f"{B} is removed from the failsafe member list", is_member, False)
    async with toolkit.injected(script.stage, "dcs_kill", [member.name for member in cluster.spec.dcs]):
        await script.logs(A, "failsafe mode is enabled")
        await script.keeps_leading(A)
    await script.sees("etcd is available again", cluster.leader_record, A)
    await cluster.stop_node(A)
    await cluster.start_node(B)
    await script.is_not_promoted(B)


async def _pause(script: PatroniScript) -> None:
    """In pause mode, Patroni does not restart PostgreSQL automatically but still accepts manual commands."""
    await script.cluster.set_paused(True)
    await script.kill(C, "postgres")
    await script.keeps_leading(A)
    await script.sees(f"{C} stays down", lambda: script.cluster.server_pids(C), [])
    await script.cluster.restart(C)
    await script.replicates(A, B, C)
    await script.cluster.switchover(B)
    await script.leads(B)
    await script.replicates(B, A, C)


async def _schedule(script: PatroniScript) -> None:
    """A scheduled restart applies a pending setting, and a scheduled switchover changes the primary."""

    def soon() -> str:
        return (datetime.now(UTC) + timedelta(seconds=scaled(3))).isoformat()

    await script.cluster.set_parameters({"superuser_reserved_connections": "5"})
    await script.post(C, "/restart", {"schedule": soon(), "restart_pending": True}, 202)
    await script.answers(f"{C} has the new setting", C, "SHOW superuser_reserved_connections", "5")
    await script.post(A, "/switchover", {"leader": A, "candidate": B, "scheduled_at": soon()}, 202)
    await script.leads(B)
    await script.replicates(B, A, C)


async def _duplicate_name(script: PatroniScript) -> None:
    """A second node with the same name as the primary refuses to start."""
    cluster = script.cluster
    await cluster.stop_node(B)
    await script.edit_file(B, {"name": A})
    await cluster.start_node(B)
    await script.logs(B, f"there is already a node named '{A}'")
    await script.sees(f"Patroni on {B} has exited", lambda: cluster.process_ids(B, "patroni"), [])
    await script.keeps_leading(A)
    await script.edit_file(B, {"name": B})
    await cluster.start_node(B)
    await script.replicates(A, B)


async def _callbacks(script: PatroniScript) -> None:
    """A switchover runs the callbacks on both the old and the new primary."""
    await script.cluster.switchover(B)
    await script.logs(B, "callback on_role_change primary")
    await script.logs(A, "callback on_role_change replica")
    await script.cluster.stop_node(A)
    await script.logs(A, "callback on_stop replica")


CHECKS: Final = (
    check(_crash_restart, ONLY_B_SYNC),
    check(_crash_failover, ONLY_B_SYNC, "patroni.primary_start_timeout=0"),
    check(_rewind, "sync=off", tagged("", "nofailover: true")),
    check(_failover_priority, "sync=off", tagged("", "failover_priority: 0")),
    check(_failsafe, ONLY_B_SYNC, "patroni.failsafe_mode=true"),
    check(_failsafe_alone, "nodes=2", "sync=off", "patroni.failsafe_mode=true"),
    check(_pause, "sync=off"),
    check(_schedule, "sync=off"),
    check(_duplicate_name, "nodes=2", "sync=off", needs=[UNIQUE_NAMES]),
    check(
        _callbacks,
        "nodes=2",
        "sync=off",
        "patroni.postgresql.callbacks={on_role_change: echo callback, on_stop: echo callback}",
        needs=[PRIMARY_ROLE],
    ),
)
