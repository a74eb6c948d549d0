"""Suite tests for a cluster with the healthcare dataset: health, failover, switchover, load and network partition.

They are not specific to one cluster manager.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final

from outlast._internal.base.clock import now_ns, seconds_between
from outlast._internal.base.errors import ClusterError, UnavailableError
from outlast._internal.experiments.suites import toolkit
from outlast._internal.experiments.suites.suite import Stage, expect
from outlast._internal.experiments.suites.toolkit import injected, within_limit
from outlast._internal.lab.interfaces.base import HasLeaderRecord, HasLogs, Role, Switchable
from outlast._internal.lab.interfaces.wait import wait_for
from outlast._internal.postgres.datasets.load import DATASETS
from outlast._internal.postgres.section import DATASET
from outlast._internal.postgres.servers.views import IS_STANDBY
from outlast._internal.postgres.suites import queries
from outlast._internal.postgres.suites.queries import FAILOVER_S_MAX, ask
from outlast._internal.results.checkers.base import Finding

AUDIT_ROWS: Final = 1000
APPOINTMENTS: Final = 100
LAG_S_MAX: Final = 2.0
REJOIN_S_MAX: Final = 60.0
DETECTED_S_MAX: Final = 15.0
RECONNECT_S_MAX: Final = 15.0
ACTOR: Final = "test_user"
ACTION: Final = "controlled_failover_test"
LOADED: Final = "outlast_load_test"

EXPECTED_ERRORS: Final = re.compile(
    "read-only transaction"  # A client tried to write on a standby.
    "|during recovery|recovery is in progress"
    "|canceling statement|terminating connection|terminating walreceiver"
    "|requested (starting point|WAL segment)"  # A standby requested WAL that its upstream lacks, and retries.
    "|replication slot .* (does not exist|is active)"
    "|could not (receive data from WAL stream|connect to the primary server)"
    "|already exists"  # A manager tried to create a slot or role that exists.
)
"""The errors in a server's log that are normal during a failover."""

_ERROR: Final = re.compile(r"\b(ERROR|PANIC):")
_COUNTS: Final = "SELECT " + ", ".join(
    f"(SELECT count(*) FROM {table})" for table in DATASETS["healthcare"].tables
)
_PATIENTS: Final = (
    "SELECT count(*), md5(coalesce(string_agg(p::text, ',' ORDER BY patient_id), '')) FROM patients AS p"
)
_AUDIT: Final = "SELECT count(*) FROM audit_log WHERE action = 'outlast_failover_test'"


async def health(stage: Stage) -> Sequence[Finding]:
    """Check that there is one primary, the other nodes are in recovery, and all have the same row counts."""
    _needs_clinic(stage)
    nodes = [node.name for node in stage.cluster.spec.nodes]
    recovering = {node: (await ask(stage, node, IS_STANDBY))[0][0] for node in nodes}
    primaries = [node for node, yes in recovering.items() if not yes]
    shown = ", ".join(f"{node} {'t' if yes else 'f'}" for node, yes in recovering.items())
    (counts,) = await ask(stage, await toolkit.primary(stage), _COUNTS)
    _, seen = await queries.on_every_node(stage, _COUNTS, counts, 10.0)
    summary = f"the row counts are {', '.join(map(str, counts))}"
    return [
        expect("one_primary", len(primaries) == 1, f"pg_is_in_recovery: {shown}", len(primaries), 1),
        within_limit(
            "replicas", len(nodes) - len(primaries), len(nodes) - 1, "nodes in recovery", at_least=True
        ),
        queries.same_everywhere("counts", seen, counts, len(nodes), summary),
    ]


async def automatic_failover(stage: Stage) -> Sequence[Finding]:
    """Check that 1,000 audit rows and all patients survive the primary's power loss, and that the node rejoins."""
    _needs_clinic(stage)
    old = await toolkit.primary(stage)
    many = (
        "INSERT INTO audit_log (actor, action, context) SELECT 'outlast', 'outlast_failover_test', "
        "jsonb_build_object('n', n) FROM generate_series(1, %s) AS n"
    )
    clean = ("DELETE FROM audit_log WHERE action = 'outlast_failover_test'", ())
    await queries.write(stage, old, clean, (many, (AUDIT_ROWS,)))
    (patients,) = await ask(stage, old, _PATIENTS)
    (rows,) = await ask(stage, old, _AUDIT)
    marks = _log_sizes(stage)
    began = now_ns()
    async with injected(stage, "host_power_off", (old,)):
        new, took_s = await queries.new_primary(
            stage, old, began, stage.cluster.model.outage_s + FAILOVER_S_MAX
        )
        (after,) = await ask(stage, new, _PATIENTS)
        (kept,) = await ask(stage, new, _AUDIT)
    healed = now_ns()
    await toolkit.wait_healthy(stage)
    rejoin_s = round(seconds_between(healed, now_ns()), 3)
    back = (await stage.cluster.view()).node(old)
    strange = _errors_since(stage, marks)
    return [
        queries.failover_finding(
            stage, took_s, f"time until {new} accepted a write after {old} lost power", is_abrupt=True
        ),
        within_limit(
            "audit_rows",
            kept[0],
            AUDIT_ROWS,
            f"audit log rows on {new} ({rows[0]} before the failover)",
            at_least=True,
        ),
        expect(
            "patients",
            after == patients,
            f"{after[0]} patients on {new} ({patients[0]} before the failover)",
            after[0],
            patients[0],
        ),
        within_limit(
            "rejoin_s",
            rejoin_s,
            REJOIN_S_MAX,
            f"time until {old} rejoined as {back.role} ({back.state})",
            unit=" s",
        ),
        expect(
            "rejoined_as_standby",
            back.role is not Role.PRIMARY,
            f"the role of {old} is {back.role}",
            str(back.role),
        ),
        expect(
            "logs",
            not strange,
            "; ".join(strange[:5]) or "no unexpected errors in the server logs",
            len(strange),
            0,
        ),
        await queries.replicas_equal(stage),
    ]


async def controlled_failover(stage: Stage) -> Sequence[Finding]:
    """Check that a switchover loses neither patients nor a new audit row, and that writes resume promptly."""
    _needs_clinic(stage)
    cluster = stage.cluster
    if not isinstance(cluster, Switchable):
        raise UnavailableError(f"{cluster.spec.system} does not support manual switchover or failover")
    old = await toolkit.primary(stage)
    line = """INSERT INTO audit_log (actor, action, context) VALUES (%s, %s, '{"test": true}')"""
    await queries.write(
        stage, old, ("DELETE FROM audit_log WHERE action = %s", (ACTION,)), (line, (ACTOR, ACTION))
    )
    (patients,) = await ask(stage, old, _PATIENTS)
    began = now_ns()
    new = await cluster.switchover(None)
    command_s = round(seconds_between(began, now_ns()), 3)
    _, again_s = await queries.new_primary(stage, old, began, cluster.model.outage_s + FAILOVER_S_MAX)
    await toolkit.wait_healthy(stage)
    there = "SELECT actor, action, context::text FROM audit_log WHERE action = 'controlled_failover_test'"
    wanted = (ACTOR, ACTION, '{"test": true}')
    _, seen = await queries.on_every_node(stage, there, wanted, 10.0)
    (after,) = await ask(stage, new, _PATIENTS)
    return [
        within_limit("switchover_s", command_s, FAILOVER_S_MAX, f"{old} → {new}", unit=" s"),
        within_limit(
            "reconnected_s",
            again_s,
            max(RECONNECT_S_MAX, command_s + 1),
            "time until a client could write again",
            unit=" s",
        ),
        queries.same_everywhere(
            "audit_row", seen, wanted, len(cluster.spec.nodes), "the audit log entry for test_user is present"
        ),
        expect(
            "patients",
            after == patients,
            f"{after[0]} patients ({patients[0]} before the switchover)",
            after[0],
            patients[0],
        ),
        await queries.replicas_equal(stage),
    ]


async def load(stage: Stage) -> Sequence[Finding]:
    """Check that 100 new appointments reach every node promptly, and that their deletion does too."""
    _needs_clinic(stage)
    leads = await toolkit.primary(stage)
    insert = (
        "INSERT INTO appointments (patient_id, provider_id, facility_id, appointment_date, appointment_time, "
        "appointment_type) SELECT p.patient_id, v.provider_id, v.facility_id, current_date, '10:00', %s "
        "FROM (SELECT patient_id FROM patients LIMIT 1) AS p, (SELECT provider_id, facility_id "
        "FROM healthcare_providers WHERE facility_id IS NOT NULL LIMIT 1) AS v"
    )
    counted = f"SELECT count(*) FROM appointments WHERE appointment_type = '{LOADED}'"
    total = "SELECT count(*) FROM appointments"
    (before,) = await ask(stage, leads, total)
    began = now_ns()
    await queries.write(stage, leads, *((insert, (LOADED,)) for _ in range(APPOINTMENTS)))
    insert_s = round(seconds_between(began, now_ns()), 3)
    lag_s, seen = await queries.on_every_node(stage, counted, (APPOINTMENTS,), LAG_S_MAX + 5)
    await queries.write(stage, leads, ("DELETE FROM appointments WHERE appointment_type = %s", (LOADED,)))
    _, cleaned = await queries.on_every_node(stage, total, before, 10.0)
    nodes = len(stage.cluster.spec.nodes)
    summary = f"{APPOINTMENTS:,} appointments, inserted in {insert_s:.1f} s, are present"
    return [
        queries.same_everywhere("appointments", seen, (APPOINTMENTS,), nodes, summary),
        within_limit("lag_s", lag_s, LAG_S_MAX, "time until the appointments reached every node", unit=" s"),
        queries.same_everywhere(
            "cleaned",
            cleaned,
            before,
            nodes,
            f"after cleanup, the original {before[0]:,} appointments remain",
        ),
    ]


async def partition(stage: Stage) -> Sequence[Finding]:
    """Check that a partitioned primary is replaced and rejects writes, and that the cluster then recovers."""
    cluster = stage.cluster
    if not isinstance(cluster, HasLeaderRecord):
        raise UnavailableError(f"{cluster.spec.system} does not record which node should be the primary")
    leads = cluster
    old = await toolkit.primary(stage)
    # Without this table, the old primary would reject the write below even in a split brain.
    await queries.write(stage, old, ("CREATE TABLE IF NOT EXISTS outlast_beat (at timestamptz)", ()))
    limit = max(DETECTED_S_MAX, cluster.model.outage_s)
    began = now_ns()
    both = False
    async with injected(stage, "net_partition", (old,), kind="isolate", clients="none"):

        async def noticed() -> str:
            try:
                record = await leads.leader_record()
            except OSError as error:
                return str(error)
            return "" if record != old else f"{old} is still the designated primary"

        await wait_for(
            noticed, limit + FAILOVER_S_MAX, f"the cluster manager to detect that {old} is partitioned"
        )
        detected_s = round(seconds_between(began, now_ns()), 3)
        new, took_s = await queries.new_primary(stage, old, began, limit + FAILOVER_S_MAX)
        try:
            await queries.write(stage, old, ("INSERT INTO outlast_beat VALUES (now())", ()))
            both = True
        except ClusterError as error:
            stage.say(f"{old} rejected the write, as expected: {error.message}")
    recovery_s = await toolkit.wait_healthy(stage)
    return [
        within_limit(
            "detected_s",
            detected_s,
            limit,
            f"time until a new primary was chosen after {old} was partitioned",
            unit=" s",
        ),
        queries.failover_finding(stage, took_s, f"time until {new} accepted a write", is_abrupt=True),
        expect(
            "no_split_brain",
            not both,
            f"the partitioned node {old} {'accepted' if both else 'rejected'} a write while {new} was the primary",
            both,
            False,
        ),
        within_limit(
            "recovery_s",
            recovery_s,
            REJOIN_S_MAX,
            "time until the cluster was healthy after the partition was healed",
            unit=" s",
        ),
        await queries.replicas_equal(stage),
    ]


def _needs_clinic(stage: Stage) -> None:
    if DATASET.of(stage.cluster.spec) != "healthcare":
        raise UnavailableError("this test requires the healthcare dataset; use --set dataset=healthcare")


def _logs(stage: Stage) -> list[tuple[str, Path]]:
    cluster = stage.cluster
    if not isinstance(cluster, HasLogs):
        return []
    return [
        (node.name, path)
        for node in cluster.spec.nodes
        for name, path in cluster.log_files(node.name).items()
        if name == "postgresql"
    ]


def _log_sizes(stage: Stage) -> dict[Path, int]:
    return {path: path.stat().st_size if path.exists() else 0 for _, path in _logs(stage)}


def _errors_since(stage: Stage, marks: Mapping[Path, int]) -> list[str]:
    """Return the ERROR and PANIC lines logged after the offsets in ``marks``, except for ``EXPECTED_ERRORS``."""
    errors = []
    for node, path in _logs(stage):
        if not path.exists():
            continue
        start = marks.get(path, 0)
        with path.open("rb") as file:
            file.seek(start if path.stat().st_size >= start else 0)
            text = file.read().decode(errors="replace")
        errors += [
            f"{node}: {line.strip()}"
            for line in text.splitlines()
            if _ERROR.search(line) and not EXPECTED_ERRORS.search(line)
        ]
    return errors
