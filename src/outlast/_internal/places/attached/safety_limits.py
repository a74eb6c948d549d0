"""Enforces the ``limits`` and ``abort_when`` settings of an attached cluster's file during a run."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Coroutine
from dataclasses import replace
from pathlib import Path
from typing import Any, Final
from urllib.parse import urlencode

import psycopg

from outlast._internal.base.clock import now_ns, seconds_between
from outlast._internal.base.config import DrillSpec, WorkloadSpec
from outlast._internal.base.errors import AbortedError, UnavailableError
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.drill.faults import journal
from outlast._internal.drill.run.load import is_probe_name
from outlast._internal.drill.run.permanent_faults import needs_restrictions
from outlast._internal.drill.workloads import WORKLOADS
from outlast._internal.drill.workloads.base import OwnProgram
from outlast._internal.drill.workloads.programs import RunsProgram
from outlast._internal.lab.interfaces import http
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.interfaces.remote import require_sound_route
from outlast._internal.places.attached.cluster import AttachedServers
from outlast._internal.places.attached.load_schema import SIZE_BYTES
from outlast._internal.places.attached.side_effects import abort_on_side_effects
from outlast._internal.places.attached.spec import LOAD_NAME, LOCAL, AbortWhen, AttachedSpec
from outlast._internal.postgres.clients.sql_load import pinned_rate_per_s
from outlast._internal.postgres.servers.start_time import SERVER_START
from outlast._internal.postgres.servers.views import fetch_within, standby_views, within
from outlast._internal.postgres.workloads.sql import NeedsSuperuser, Paced
from outlast._internal.results.history.connections import ConnectionWatch
from outlast._internal.results.history.reading import live_counts
from outlast._internal.results.history.server_names import note_servers

EVERY_S: Final = 1.0
_SURVEY_EVERY_S: Final = 5.0
LOOK_TIMEOUT_S: Final = 3.0
MB: Final = 1024**2
_LAST_HEAL_S: Final = 5.0
"""The seconds beyond ``limits.duration`` that a run may take to heal its last fault."""
_UNKNOWN_SIZE_S: Final = 60.0
"""How long a run may go on while servers answer, but none of them reports the size of the workload's schema."""


def limited(drill: DrillSpec, attached: AttachedSpec, cluster: Cluster | None = None) -> DrillSpec:
    """Return the drill with each workload's rate capped at ``limits.rate``.

    Raises UnavailableError if the drill is not allowed on this attached cluster.

    Args:
        cluster: If given, each workload's cap is lowered to leave room for Outlast's other clients. These are the
            clients that are pinned to one node each, and the client that tests new connections.
    """
    attached.require("load")
    limits = attached.limits
    if limits.duration_s is not None and drill.duration_s > limits.duration_s:
        raise UnavailableError(
            f"{drill.name} runs for {drill.duration_s:g} s, but limits.duration is {limits.duration_s:g} s",
            hint="shorten the run, or raise the limit in the cluster file and attach it again",
        )
    if not attached.hosts and any("entry-host" in str(entry.on) for entry in drill.timeline):
        raise UnavailableError(
            f"{drill.name} uses the target entry-host, but the cluster file lists no hosts"
        )
    workloads = dict(drill.workload)
    for name, spec in drill.workload.items():
        workload = WORKLOADS[name]
        if isinstance(workload, NeedsSuperuser):
            raise UnavailableError(
                f"the workload {name} would create an extension outside the schema {LOAD_NAME}"
            )
        if isinstance(workload, OwnProgram) and set(attached.client_machines) - {LOCAL}:
            raise UnavailableError(
                f"the workload {name} runs an external program, so it cannot use client_machines"
            )
        if isinstance(workload, RunsProgram) and len(workloads) == 1:
            unmeasured = ["two_writers_s", *(() if spec.params.get("stored_ids") else ("acked_lost",))]
            if stated := [key for key in unmeasured if drill.checks.get(key, False) is not False]:
                raise UnavailableError(
                    f"cannot check {' and '.join(stated)} for a program on an attached cluster, whose WAL "
                    "Outlast does not read",
                    hint="run the drill in a lab, or use the line protocol and stored_ids with "
                    "--set 'checks={acked_lost: 0}'",
                )
        if limits.rate_per_s is None:
            continue
        if isinstance(workload, OwnProgram):
            raise UnavailableError(
                f"the workload {name} controls its own rate, so limits.rate cannot be enforced"
            )
        wanted = spec.rate_per_s or (workload.rate_per_s if isinstance(workload, Paced) else None)
        most = limits.rate_per_s
        if cluster is not None:
            most = rate_beside_pinned(
                spec, cluster, most - (probe_rate_per_s(attached) if spec.clients.follow else 0)
            )
        if wanted is None or wanted > most:
            workloads[name] = replace(spec, rate_per_s=most)
    if key := needs_restrictions(drill):
        raise UnavailableError(
            f"{drill.name} uses {key}, which is not supported on an attached cluster",
            hint="run this drill in a lab; on an attached cluster, every fault must be healed before the run ends",
        )
    return replace(drill, workload=workloads)


async def enforce_limits(cluster: AttachedServers, recordings: Path, work: Coroutine[Any, Any, None]) -> None:
    """Await ``work``. If a limit is exceeded, cancel it, wait for its cleanup, and raise AbortedError."""
    began_ns = now_ns()
    nodes = [node.name for node in cluster.spec.nodes]
    watches = [_watch(cluster, recordings), _watch_tunnels(cluster, began_ns)]
    watches += [_watch_side_effects(cluster, node, recordings) for node in nodes]
    tasks = [asyncio.create_task(coroutine) for coroutine in (work, *watches)]
    try:
        done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
    if cluster.has_write_guard:
        # This comes first, because blocked writes cause other errors.
        await abort_on_side_effects(cluster, recordings=recordings)
    for task in done:
        task.result()
    _check_tunnels(cluster, began_ns)
    await _sample(cluster, recordings)  # a server may have restarted since the last sample


async def _watch_side_effects(cluster: AttachedServers, node: str, recordings: Path) -> None:
    """Keep checking one node, so that a node that hangs does not delay the check of another."""
    while True:
        await asyncio.sleep(EVERY_S if cluster.has_write_guard else _SURVEY_EVERY_S)
        await abort_on_side_effects(cluster, [node], recordings=recordings)


async def _watch_tunnels(cluster: AttachedServers, since_ns: int) -> None:
    """Keep checking Outlast's own tunnels to the cluster, and raise AbortedError if one has failed.

    This is a separate task from ``_watch``, whose queries block while a broken tunnel is being replaced.
    """
    while True:
        _check_tunnels(cluster, since_ns)
        await asyncio.sleep(EVERY_S)


def _check_tunnels(cluster: AttachedServers, since_ns: int) -> None:
    require_sound_route(cluster, since_ns)
    for tunnel in cluster.machines.tunnels.values():
        if tunnel.trouble:
            raise AbortedError(f"aborted: {tunnel.trouble} (this is not a failure of the cluster)")


async def _watch(cluster: AttachedServers, recordings: Path) -> None:
    limits, abort_when = cluster.attached.limits, cluster.attached.abort_when
    probe = ConnectionWatch(recordings.parent)
    loaded_ns = sized_ns = now_ns()
    while True:
        counts = live_counts(recordings) if recordings.exists() else ()
        if not any(worker.ok for worker in counts):
            loaded_ns = now_ns()
        load_s = seconds_between(loaded_ns, now_ns())
        # The planned duration was checked before the run. Check the actual duration too, because a fault that waits
        # for the clients to recover prolongs the run.
        if limits.duration_s and load_s > limits.duration_s + _LAST_HEAL_S and journal.entries(cluster.lab):
            _hold("limits.duration", load_s, limits.duration_s)
        _hold(
            "limits.operations",
            sum(count.ok for count in counts) + probe.refreshed().commits,
            limits.operations,
        )
        # Ignore the errors of the clients that are pinned to one node, because on a standby all their writes fail.
        application = [worker for worker in counts if not is_probe_name(worker.worker)] or counts
        _hold("abort_when.errors", sum(count.fail + count.info for count in application), abort_when.errors)
        await check_alerts(abort_when)
        usage = await _sample(cluster, recordings)
        sizes_mb = [size_mb for size_mb, _ in usage if size_mb is not None]
        _hold("limits.disk_mb", max(sizes_mb, default=0.0), limits.disk_mb)
        _hold("abort_when.lag", max((lag_s for _, lag_s in usage), default=0.0), abort_when.lag_s)
        if sizes_mb or not usage:
            sized_ns = now_ns()
        elif seconds_between(sized_ns, now_ns()) > _UNKNOWN_SIZE_S:
            raise AbortedError(
                f"aborted: cannot enforce limits.disk_mb, because no server has reported the size of the schema "
                f"{LOAD_NAME} for {_UNKNOWN_SIZE_S:g} s",
                hint="check that the user may use this schema, and that no session locks its tables",
            )
        await asyncio.sleep(EVERY_S)


def _hold(key: str, value: float, limit: float | None) -> None:
    if limit is not None and value > limit:
        raise AbortedError(
            f"aborted: a safety limit was exceeded ({key} is {limit:g}, and the run reached {round(value, 3):g})"
        )


async def _sample(cluster: AttachedServers, recordings: Path) -> list[tuple[float | None, float]]:
    """Return the schema size and the replay lag of each node that answers.

    This also records each node's PostgreSQL start time. Some workloads identify a server only by its start time,
    which must later be mapped to a node.
    """
    usages = await asyncio.gather(*(_usage(cluster, node.name, recordings) for node in cluster.spec.nodes))
    return [usage for usage in usages if usage is not None]


async def _usage(cluster: AttachedServers, node: str, recordings: Path) -> tuple[float | None, float] | None:
    """Return the size of the workload's schema on a node in MB, and its standbys' longest replay lag in seconds.

    The size is None if its query fails, as it does behind a table lock. The result is None if the lag is unreadable.
    """
    size_mb: float | None = None
    lag_s: float | None = None
    with contextlib.suppress(psycopg.Error, OSError):  # nodes are expected to be down during a drill
        async with await cluster.connect(node) as connection:
            ((started,),) = await fetch_within(connection, f"SELECT {SERVER_START}", LOOK_TIMEOUT_S)
            note_servers(recordings, {started: node})
            standbys = await within(connection, standby_views(connection), LOOK_TIMEOUT_S)
            lag_s = max((standby.replay_lag_s or 0.0 for standby in standbys), default=0.0)
            ((size_bytes,),) = await fetch_within(connection, SIZE_BYTES, LOOK_TIMEOUT_S)
            size_mb = size_bytes / MB
    return None if lag_s is None else (size_mb, lag_s)


async def check_alerts(abort_when: AbortWhen) -> None:
    """Raise AbortedError if a watched alert is firing, or if Prometheus cannot be queried."""
    if not abort_when.prometheus:
        return
    query = urlencode({"query": 'count by (alertname) (ALERTS{alertstate="firing"})'})
    try:
        url = f"{abort_when.prometheus.rstrip('/')}/api/v1/query?{query}"
        data: Any = (await http.fetch(url, timeout_s=scaled(LOOK_TIMEOUT_S))).field("data")
        firing = {str(series["metric"]["alertname"]) for series in data["result"]}
    except (OSError, ValueError, LookupError, TypeError) as error:
        raise AbortedError(f"aborted: cannot query Prometheus at {abort_when.prometheus}") from error
    if named := sorted(firing & set(abort_when.alerts) if abort_when.alerts else firing):
        raise AbortedError(f"aborted: Prometheus alerts are firing: {', '.join(named)}")


def probe_rate_per_s(attached: AttachedSpec) -> float:
    """Return the commits per second for the client that tests new connections: 1, but at most half of limits.rate."""
    return 1.0 if attached.limits.rate_per_s is None else min(1.0, attached.limits.rate_per_s / 2)


def rate_beside_pinned(spec: WorkloadSpec, cluster: Cluster, limit: float) -> float:
    """Return the highest rate for a workload at which the total load stays within ``limit``.

    The total includes the pinned clients, which each stay connected to one node and run in addition to the
    workload's rate.
    """
    nodes, follow = len(cluster.spec.nodes), spec.clients.follow
    each = pinned_rate_per_s(WORKLOADS[spec.name], cluster, replace(spec, rate_per_s=limit)) or 0.0
    return max(limit - nodes * each, limit * follow / (follow + nodes)) if follow else limit / nodes
