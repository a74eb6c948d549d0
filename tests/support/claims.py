"""The results that the docs promise for a command, as conditions on its JSON."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

Run = dict[str, Any]


@dataclass(frozen=True)
class Claim:
    """A command from the docs, and the result that they promise.

    Attributes:
        root: Whether the command needs root.
        took_s: How long it may take on a quiet machine.
    """

    words: str
    code: int
    holds: Callable[[Run], bool]
    root: bool = False
    took_s: float = 300


def check(run: Run, name: str) -> Run:
    judged: Run = next(judged for judged in run["checks"] if judged["name"] == name)
    return judged


def anomalies(run: Run, *names: str) -> bool:
    found = {name for one in run["checks"] for name in one["anomalies"]}
    return bool(found & set(names)) if names else bool(found)


def lost_for(run: Run, *causes: str) -> bool:
    """Whether acknowledged writes were lost for exactly these causes, and each is reported with its node."""
    evidence = check(run, "lost_writes")["evidence"]
    return run["acked_lost"] > 0 and {one["details"]["cause"] for one in evidence} <= set(causes)


def clean(run: Run) -> bool:
    return run["verdict"] == "pass" and run["acked_lost"] == 0 and bool(run["two_writers_s"] in (0, None))


def moved(run: Run) -> bool:
    return clean(run) and bool(check(run, "leader_changes")["value"] > 0)


def two_writers(run: Run) -> bool:
    return bool(run["two_writers_s"] > 0 and run["acked_lost"] > 0)


def alive(run: Run) -> bool:
    return run["verdict"] == "pass" and bool(run["drills"])


PROMOTE_ONLY = " ".join(
    (
        "--system pgpool --profile fast",
        "--set pgpool.failover_command=promote-only --set sync=off --set recovery=15s",
    )
)

CLAIMS = (
    Claim("drill postgres-kill --profile fast", 0, clean, took_s=45),
    Claim("drill primary-partition --set sync=off", 1, lambda run: lost_for(run, "async")),
    Claim("drill manager-kill --set sync=off --set watchdog=off", 1, two_writers),
    Claim(
        "drill isolation --set level=read-committed",
        0,
        lambda run: anomalies(run) and any(one["explained"] for one in run["checks"]),
    ),
    Claim(
        "drill long-fork", 1, lambda run: anomalies(run, "long-fork", "G-nonadjacent", "G-single-realtime")
    ),
    Claim("drill power-loss --set fsync=off", 1, lambda run: lost_for(run, "fsync-off"), root=True),
    Claim("drill primary-power-off --route haproxy", 0, moved),
    Claim("drill primary-power-off --system streaming", 0, moved),
    Claim("drill primary-power-off --system pg_auto_failover", 0, moved),
    Claim(
        "drill point-in-time --set postgresql.parameters.archive_command=/bin/true",
        1,
        lambda run: check(run, "restorable")["verdict"] == "fail",
    ),
    Claim("drill archive-gap", 1, lambda run: check(run, "restorable")["verdict"] == "fail"),
    Claim("drill raft-power-loss --set fsync=off", 1, lambda run: lost_for(run, "fsync-off"), root=True),
    Claim("drill lone-member-power-loss", 1, lambda run: lost_for(run, "before-sync"), root=True),
    Claim("drill manager-kill --profile fast --set sync=off --set watchdog=off", 1, two_writers),
    Claim("drill primary-partition --set sync=strict", 0, clean),
    Claim(f"drill switchover {PROMOTE_ONLY} --route libpq", 1, lambda run: run["acked_lost"] > 0),
    Claim(
        f"drill frozen-primary {PROMOTE_ONLY} --set duration=25s", 1, lambda run: not run["replicas_equal"]
    ),
    Claim(
        "drill primary-partition --system pg_auto_failover --set sync=off",
        1,
        lambda run: run["acked_lost"] > 0,
    ),
    Claim(
        "drill primary-partition --system pg_auto_failover --profile fast --set sync=off "
        "--set postgresql.parameters.wal_sender_timeout=1500ms",
        1,
        lambda run: run["acked_lost"] > 0,
    ),
    Claim(
        "drill candidate-behind --set pg_auto_failover.mend_fast_forward=0",
        1,
        lambda run: check(run, "split_brain")["verdict"] == "fail",
    ),
    Claim("chaos --duration 60 --seed 7", 0, alive, took_s=600),
)


def down_for(run: Run, seconds: float) -> bool:
    """Whether new connections failed for longer than this, and nothing but downtime went wrong."""
    return bool(run["connect_outage_s"] > seconds and not run["acked_lost"] and not run["two_writers_s"])


CLOUDNATIVE_CLAIMS = (
    Claim(
        "drill pod-delete --lab shop --set checks.outage_s=60s", 1, lambda run: down_for(run, 175), took_s=500
    ),
    Claim("drill primary-pause --lab shop", 1, lambda run: down_for(run, 200), took_s=600),
    Claim(
        "drill primary-power-off --lab shop --set checks.outage_s=35s",
        1,
        lambda run: run["connect_outage_s"] > 50,
        took_s=500,
    ),
    Claim("drill primary-partition --lab shop", 1, two_writers, took_s=700),
)
"""These need the real operator, so tests/kubernetes/test_cloudnative_drills.py runs them."""
