"""A made-up assessment of an asynchronous cluster, for the tests of its report."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from duty_cells import duty_cell

from outlast._internal.results.history.assessment import (
    AssessedFinding,
    Assessment,
    ConfigChange,
    FindingKind,
    RecoveryObjectives,
    SimulationEffort,
    TestedFailure,
    TimelineEvent,
    TriedRemedy,
    UntestedItem,
)
from outlast._internal.results.history.coverage import WHOLE_CLUSTER, HostDuty
from outlast._internal.results.history.diagnosis import QuotedLogLine, SuspectLine

REFUSED_SSL = "closing because: server refused SSL"
STORE = "/srv/outlast/runs/20260102T030405Z-assess-1a2b"
PARTITION = "The primary is cut off from the network"
MANAGER_KILL = "Patroni dies on the primary"
SYNC_DIFF = (
    "--- patroni.yml\n+++ patroni.yml\n@@ -3,2 +3,3 @@\n   dcs:\n+    synchronous_mode: true\n \tttl: 30\n"
)
WATCHDOG_DIFF = (
    "--- patroni.yml\n+++ patroni.yml\n@@ -9,2 +9,2 @@\n watchdog:\n-  mode: off\n+  mode: required\n"
)
COMMAND = "patronictl -c /etc/patroni/patroni.yml edit-config --force --set synchronous_mode=true"
SYNC = TriedRemedy(
    settings={"sync": "on"},
    cost="Each commit waits for a standby.",
    verified=True,
    acked_lost=0,
    outage_s=22.14,
    changes=(ConfigChange("patroni.yml", SYNC_DIFF, (f"On a running cluster: {COMMAND}",)),),
    replay=f"outlast drill {STORE}/partition.yaml --set sync=on",
)
WATCHDOG = TriedRemedy(
    settings={"patroni.watchdog": True},
    cost="A host whose Patroni hangs is reset.",
    verified=True,
    result="The old primary was reset before the promotion",
    changes=(ConfigChange("patroni.yml", WATCHDOG_DIFF),),
)
LOSS = AssessedFinding(
    kind=FindingKind.LOST_WRITES,
    status="confirmed",
    summary="2,410 committed writes were lost",
    failure=PARTITION,
    drill_file=f"{STORE}/partition.yaml",
    runs=1,
    failed=1,
    acked_lost=2410,
    by_design=True,
    cause="Replication is asynchronous, so the old primary acknowledged writes that no standby had received",
    timeline=(
        TimelineEvent(2.0, "pg-node-1", "is cut off from the network"),
        TimelineEvent(6.6, "pg-node-1", "stops accepting writes"),
        TimelineEvent(23.9, "pg-node-2", "takes the leader lock"),
        TimelineEvent(24.0, "pg-node-2", "is promoted"),
        TimelineEvent(33.5, "pg-node-1", "rejoins as a standby"),
    ),
    replay=f"outlast drill {STORE}/partition.yaml --system {STORE}/cluster.yaml --seed 7",
    remedy=SYNC,
)
TWO_WRITERS = replace(
    LOSS,
    kind=FindingKind.TWO_WRITERS,
    summary="Two primaries accepted writes for 9.2 s",
    failure=MANAGER_KILL,
    by_design=False,
    cause="No watchdog stops PostgreSQL when Patroni is gone",
    remedy=WATCHDOG,
)
SUSPECT = replace(
    LOSS,
    status="suspected",
    summary="Committed writes may be lost",
    failure="Both standbys restart during a switchover",
    runs=0,
    failed=0,
    by_design=False,
    remedy=None,
)
SWITCHOVER = TestedFailure(
    name="switchover",
    title="A planned switchover",
    origin="standard",
    acked=5000,
    acked_lost=0,
    lost_window_s=None,
    two_writers_s=0.0,
    outage_s=1.6049,
    meets_rpo=True,
    meets_rto=True,
)


def failing_assessment(**changes: Any) -> Assessment:
    """Return an assessment with two confirmed findings and a suspected one, listed out of order."""
    lossy = replace(SWITCHOVER, acked_lost=2410, lost_window_s=4.61, outage_s=32.24, meets_rpo=False)
    assessment = Assessment(
        verdict="fail",
        cluster="Patroni 4.1.5, PostgreSQL 18.4, 3 nodes, asynchronous",
        store=STORE,
        replay="outlast assess patroni.yml --rto 30s --seed 7",
        simulated=SimulationEffort(2140, 61.2),
        findings=(SUSPECT, TWO_WRITERS, LOSS),
        objectives=RecoveryObjectives(rto_s=30.0),
        tested=(
            replace(lossy, name="partition", title=PARTITION, meets_rto=False),
            replace(SWITCHOVER, name="manager-kill", title=MANAGER_KILL, two_writers_s=9.2, outage_s=5.3),
            SWITCHOVER,
        ),
        not_tested=(UntestedItem("A full disk", "the lab has no disks of its own"),),
        warnings=("archive_command is not run in the lab",),
        recommendation=TriedRemedy(
            settings={**SYNC.settings, **WATCHDOG.settings},
            cost=f"{SYNC.cost} {WATCHDOG.cost}",
            verified=True,
            changes=(*SYNC.changes, *WATCHDOG.changes),
        ),
        sources=("patroni.yml", "haproxy.cfg"),
        started="20260102T030405Z",
        duration_s=412.0,
    )
    return replace(assessment, **changes)


def stuck_pooler_assessment(**changes: Any) -> Assessment:
    """Return an assessment in which a step of the tour found the pooler of the new primary stuck."""
    title = "pg-node-1 loses power as the primary; pg-node-2 takes over"
    reason = "the clients could not write within 30 s"
    step = replace(
        SWITCHOVER,
        name="tour-1-to-2",
        title=title,
        outage_s=69.5,
        outage_ended=False,
        meets_rto=False,
        fails_with=(FindingKind.SLOW_RECOVERY,),
    )
    suspect = SuspectLine(
        "pg-node-2",
        "pg-node-2/pgbouncer.ini",
        4,
        True,
        "server_tls_sslmode = require",
        "This line is absent on pg-node-1.",
    )
    finding = AssessedFinding(
        kind=FindingKind.SLOW_RECOVERY,
        status="confirmed",
        summary=reason,
        failure=title,
        drill_file="",
        runs=1,
        failed=1,
        outage_s=69.5,
        outage_ended=False,
        cause=f"PgBouncer on pg-node-2 failed a probe. Its log has: {REFUSED_SSL}.",
        remedy=SYNC,
        suspects=(suspect,),
        log_lines=(QuotedLogLine("pg-node-2", "pgbouncer", 9.0, REFUSED_SSL),),
        stuck_host="pg-node-2",
        stuck_program="pgbouncer",
        stuck_problem="fails",
    )
    assessment = failing_assessment(
        findings=(finding,),
        tested=(step, SWITCHOVER),
        coverage=(
            duty_cell("pg-node-2", "takes over", "proved", step=step.name),
            duty_cell("pg-node-2", "pgbouncer serves", "failed", reason, step=step.name),
        ),
        recommendation=SYNC,
        patch_file=f"{STORE}/fix.patch",
        page=f"{STORE}/report.html",
    )
    return replace(assessment, **changes)


def nine_hosts(suffix: str = "") -> tuple[HostDuty, ...]:
    """Return the duties of three nodes, three members of a DCS and three proxies, with a cell of every kind."""
    duties = {
        "db": ("takes over", "follows", "rejoins", "loss is survived", "archives", "pgbouncer serves"),
        "etcd": ("loss is survived",),
        "lb": ("loss is survived", "haproxy serves", "haproxy hands over", "keepalived hands over"),
    }
    refused = {
        "state": "failed",
        "reason": "db2 refuses replication",
        "step": "tour-db2",
        "label": "under db2",
    }
    special: dict[tuple[str, str], dict[str, Any]] = {
        ("db1", "takes over"): {"downtime_s": 21.4},
        ("db2", "takes over"): {"downtime_s": 22.0},
        ("db3", "takes over"): {"downtime_s": 2.5, "label": "by switchover"},
        ("db1", "follows"): refused,
        ("db3", "follows"): refused,
        ("db2", "rejoins"): {"label": "by an operator"},
        ("db3", "archives"): {"state": "untested", "reason": "the time budget ran out"},
        ("lb1", "haproxy hands over"): {"state": "failed", "reason": "it kept the VIP", "is_accepted": True},
    }
    cells = []
    for role, own in duties.items():
        for host in (f"{role}{number}" for number in (1, 2, 3)):
            for duty in own:
                proved = duty_cell(host + suffix, duty, "proved", "a new write arrived")
                cells.append(replace(proved, **special.get((host, duty), {})))
    return (
        *cells,
        duty_cell(WHOLE_CLUSTER, "port db-vip:5001 works", "proved", downtime_s=4.2),
        duty_cell(WHOLE_CLUSTER, "login alice works", reason="the lab has no LDAP server", is_testable=False),
    )
