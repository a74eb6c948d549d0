"""Suite ``pitfalls``: each drill passes, and fails with one setting changed. See docs/pitfalls.md."""

from __future__ import annotations

from typing import Final

from outlast.experiments.suites.expected import Case, Expected

TITLE: Final = "Common incidents are survived with the right setting, and found without it"

_STALLED: Final = ("outage",)
_NO_FAILOVER: Final = ("outage", "leader_changes")
_NODE_STUCK: Final = ("recovery", "replicas_equal")


def _control(drill: str, setting: str, checks: tuple[str, ...], why: str, system: str = "patroni") -> Case:
    expected = Expected(checks, why, must=True)
    return Case(f"{drill}-control", f"{drill} with {setting}", drill, system, (setting,), expected)


CASES: Final = (
    _control(
        "archive-hangs",
        "postgresql.parameters.archive_command=sleep 3600",
        _NODE_STUCK,
        "the old primary waits for its archiver and never shuts down",
    ),
    _control(
        "damaged-page-read",
        "checksums=off",
        ("set_full", "replicas_equal"),
        "the damaged row is returned as if it were good",
    ),
    _control(
        "dcs-slow",
        "patroni.failsafe_mode=false",
        _STALLED,
        "a primary that cannot renew its lease demotes itself",
    ),
    _control("dns-down", "hostnames=dns", _STALLED, "no standby can look the primary up, so commits wait"),
    _control(
        "last-node-waits",
        "timeline.0.heal=end",
        _NO_FAILOVER,
        "the last node stays in report_lsn",
        "pg_auto_failover",
    ),
    _control(
        "postmaster-oom",
        "postgresql.parameters.synchronous_commit=off",
        ("lost_writes",),
        "commits that were only in the WAL buffers are gone, although the host stayed up",
    ),
    _control(
        "primary-and-candidate-lost",
        "patroni.synchronous_node_count=1",
        _NO_FAILOVER,
        "the survivor may lack commits, so it is not promoted",
    ),
    _control(
        "reader-blocks-commits",
        "postgresql.parameters.max_standby_streaming_delay=30s",
        _STALLED,
        "commits wait for replay, and replay waits for the reader",
    ),
    _control(
        "reader-blocks-promotion",
        "postgresql.parameters.max_standby_streaming_delay=-1",
        _NO_FAILOVER,
        "promotion waits for replay, and replay waits for the reader",
    ),
    _control(
        "rewind-wal-gone",
        "patroni.postgresql.remove_data_directory_on_rewind_failure=false",
        _NODE_STUCK,
        "pg_rewind fails, and the old primary stays on its own timeline",
    ),
    _control(
        "standby-needs-old-wal",
        "postgresql.parameters.max_slot_wal_keep_size=16MB",
        _NODE_STUCK,
        "the slot is invalidated, and the standby asks for WAL that is gone",
    ),
    _control(
        "sync-standby-flaps", "sync=on", _STALLED, "commits wait for the one synchronous standby each time"
    ),
    _control(
        "wal-disk-fills",
        "postgresql.parameters.max_slot_wal_keep_size=-1",
        (*_STALLED, *_NODE_STUCK),
        "the slot retains WAL until the primary panics; after a failover, pg_rewind may fail on the full disk",
    ),
)
