"""Suite ``track-record``: known defects of real systems, each to be found, each with a control that must be clean.

What is known of each, and what closes it, stands in docs/track-record.md. Each case and each drill is of one system;
``--system`` leaves out the others.
"""

from __future__ import annotations

from typing import Final

from outlast.experiments.suites.expected import Case, Expected
from outlast.plugins.postgres.weaknesses import LONG_FORK

TITLE: Final = "Known defects of real systems are found, and what closes them is seen to"
OWN_SYSTEMS: Final = True

_LOSS: Final = ("lost_writes", "split_brain", "replicas_equal", "outage", "experiment", "rejoin")
_PROMOTE_ONLY: Final = (
    "profile=fast",
    "pgpool.failover_command=promote-only",
    "sync=off",
    "recovery=15s",
)
_SHORT: Final = "duration=40s"

CASES: Final = (
    Case(
        "async-partition",
        "Asynchronous replication: a primary that is cut off acknowledges writes that are lost",
        "primary-partition",
        "patroni",
        ("profile=fast", "sync=off", _SHORT),
        Expected(
            ("lost_writes", "split_brain"),
            "asynchronous replication loses what a cut-off primary took",
            must=True,
        ),
    ),
    Case(
        "async-partition-control",
        "The same with sync=strict loses nothing",
        "primary-partition",
        "patroni",
        ("profile=fast", "sync=strict", _SHORT),
    ),
    Case(
        "patroni-without-watchdog",
        "Patroni alone is killed and nothing stops its PostgreSQL: two writers",
        "manager-kill",
        "patroni",
        ("profile=fast", "sync=off", "watchdog=off", _SHORT),
        Expected(_LOSS, "without a watchdog two nodes take writes", must=True),
    ),
    Case(
        "patroni-without-watchdog-control",
        "The same with a watchdog and sync=on: one writer, nothing lost",
        "manager-kill",
        "patroni",
        ("profile=fast", "sync=on", "watchdog=on", _SHORT),
    ),
    Case(
        "quorum-orphan-control",
        "Quorum commit with a watchdog: a primary without its Patroni is reset, and nothing is lost",
        "quorum-orphan",
        "patroni",
        ("watchdog=on",),
    ),
    Case(
        "patroni-no-lag-allowed",
        "Patroni with maximum_lag_on_failover 0: nobody leads after a primary whose last WAL nobody confirmed",
        "unconfirmed-wal",
        "patroni",
        ("profile=fast", "sync=strict", "patroni.maximum_lag_on_failover=0"),
        Expected(
            ("outage", "leader_changes", "replicas_equal", "recovery"),
            "every standby lags behind the position that the dead primary published, and none may lead",
            must=True,
        ),
    ),
    Case(
        "long-fork",
        "A primary and its standbys show two writes in opposite orders",
        "long-fork",
        "patroni",
        ("profile=fast",),
        Expected(
            ("long_fork", "rw_register"),
            "reads at primary and standbys may disagree on the order of two writes",
            must=True,
            anomalies=LONG_FORK,
        ),
    ),
    Case(
        "lone-member-power-loss-control",
        "The same with an etcd that has the fix, such as Debian's 3.4.23: nothing lost",
        "lone-member-power-loss",
        "etcd",
        ("etcd=machine",),
    ),
    Case(
        "pgpool-two-primaries",
        "Pgpool-II with a command that only promotes: a stopped primary wakes up as a second one",
        "frozen-primary",
        "pgpool",
        (*_PROMOTE_ONLY, "duration=25s"),
        Expected((*_LOSS, "recovery", "final_read"), "nobody stops the old primary", must=True),
    ),
    Case(
        "pgpool-two-primaries-control",
        "The same with a command that fences first: one primary",
        "frozen-primary",
        "pgpool",
        ("profile=fast", "duration=25s"),
    ),
    Case(
        "pgpool-stalled-failover",
        "Pgpool-II never finishes a failover when the primary dies during a replication check",
        "hang-then-power-off",
        "pgpool",
        ("pgpool.sr_check_period=1",),
        Expected(
            ("outage", "recovery"),
            "the check waits for the dead primary without a time-out, and holds a lock that the failover needs",
            must=True,
        ),
    ),
    Case(
        "pgpool-unfenced-primary",
        "Pgpool-II without a lease: a primary that it cannot reach goes on beside the new one",
        "balancer-loses-primary",
        "pgpool",
        ("pgpool.primary_lease=0", "recovery=15s"),
        Expected(
            (*_LOSS, "recovery"), "a failover command cannot stop a server that it cannot reach", must=True
        ),
    ),
    Case(
        "repmgr-cut-off-primary",
        "repmgr by default: a primary that is cut off goes on beside the new one",
        "primary-partition",
        "repmgr",
        ("profile=fast", "sync=off", _SHORT),
        Expected(_LOSS, "repmgrd does not stop a primary that has lost its standbys", must=True),
    ),
    Case(
        "repmgr-cut-off-primary-control",
        "The same with fencing and sync=on: one writer, nothing lost",
        "primary-partition",
        "repmgr",
        ("profile=fast", "sync=on", "repmgr.child_nodes_disconnect_command=fence", _SHORT),
    ),
    Case(
        "repmgr-ignores-witness",
        "repmgr by default: a standby is promoted although the witness still sees the primary",
        "witness-sees-primary",
        "repmgr-witness",
        ("repmgr.primary_visibility_consensus=off",),
        Expected(
            _LOSS, "without primary_visibility_consensus the witness only makes up the majority", must=True
        ),
    ),
    Case(
        "repmgr-lone-standby",
        "repmgr without a witness or locations: the only standby is cut off, and promotes itself",
        "standby-cut-off",
        "repmgr",
        ("nodes=2",),
        Expected(_LOSS, "a standby without siblings wins its election by default", must=True),
    ),
    Case(
        "repmgr-lone-standby-of-three",
        "The same with three nodes: since repmgr 4.0.6 a minority elects nobody",
        "standby-cut-off",
        "repmgr",
        ("nodes=3",),
    ),
    Case(
        "repmgr-location-lost",
        "The price of locations: when the primary's whole location is lost, no standby takes over",
        "standby-cut-off",
        "repmgr",
        ("timeline.0={at: 3s, fault: host_power_off, on: primary, heal: 30s}",),
        Expected(("outage",), "repmgrd takes the loss of a location for a network split", must=True),
    ),
    Case(
        "repmgr-old-primary-boots",
        "repmgr with fencing: a former primary that boots takes writes again, and is not fenced",
        "old-primary-boots",
        "repmgr",
        ("sync=off",),
        Expected(
            _LOSS, "repmgrd fences only when a standby leaves, and none has since it started", must=True
        ),
    ),
    Case(
        "pg-auto-failover-cut-off-primary",
        "pg_auto_failover with its default time-outs: a primary that is cut off never gives up",
        "primary-partition",
        "pg_auto_failover",
        ("dataset=null", "sync=off", _SHORT),
        Expected(
            _LOSS,
            "its keeper hangs in the kernel's time-outs and acknowledges writes that are lost",
            must=True,
        ),
    ),
    Case(
        "pg-auto-failover-cut-off-primary-control",
        "The same with time-outs that let its keeper notice, and sync=on: nothing lost, one writer",
        "primary-partition",
        "pg_auto_failover",
        ("dataset=null", "profile=fast", "sync=on", _SHORT),
    ),
)
