"""The failures that both sides go through. Outlast runs each as a drill, and trial.py runs it on the machines."""

from __future__ import annotations

from dataclasses import dataclass

from judge.cluster import FIRST, STANDBYS
from judge.pg_auto_failover import MONITOR
from judge.repmgr import REPMGR, rejoin_command

START_S = 4
OUTAGE_LIMIT_S = 60
RECOVERY_S = 70
"""How long a cluster may take to recover after the last step."""
REBOOT_S = 10
"""How long the machines' firmware takes."""
FLAPS_S = (2, 5, 3)
ANNOUNCE_AGAIN = (
    "sed -i -e /higher_prio_send_advert/d -e '/^vrrp_instance/a higher_prio_send_advert true' "
    "/etc/keepalived/keepalived.conf; systemctl reload keepalived"
)
"""Without this, the order of two VRRP adverts after a partition decides whether clients wait for their ARP entry to
expire. No two runs share that timing."""


@dataclass(frozen=True)
class Step:
    """A fault, or an action, on a host.

    Args:
        kind: The name in a drill file.
        heal_s: How long a fault lasts. None means that nobody repairs it.
        resets_host: Whether the watchdog will reset the host. It then leads etcd, and stays off until the heal.
    """

    kind: str
    at_s: float = START_S
    host: str = FIRST
    heal_s: float | None = None
    process: str = ""
    command: str = ""
    resets_host: bool = False

    @property
    def is_action(self) -> bool:
        return self.kind in ("command", "switchover")

    def entry(self) -> dict:
        """Return the entry of a drill's timeline."""
        entry = {"at": f"{self.at_s}s", "on": self.host, "action" if self.is_action else "fault": self.kind}
        if not self.is_action:
            entry["heal"] = "never" if self.heal_s is None else f"{self.heal_s}s"
        if self.process:
            entry["params"] = {"process": self.process}
        if self.command:
            entry["params"] = {"user": "root", "run": self.command}
        return entry


@dataclass(frozen=True)
class Failure:
    """A timeline that starts on a healthy cluster.

    Args:
        pinned: Whether one more client writes to each server, to show a split brain.
        worst_timing: Whether the fault lands just after a round of Patroni's loop.
        in_turn: Whether each step waits until the cluster is healthy again.
        returns: Whether the first host is expected to rejoin. If so, the run ends once it has.
        watch_s: How long the workload continues after the last step if the host does not rejoin.
    """

    name: str
    steps: tuple[Step, ...]
    pinned: bool = False
    worst_timing: bool = False
    in_turn: bool = False
    returns: bool = True
    watch_s: float = 10

    @property
    def duration_s(self) -> float:
        last_s = max(step.at_s + (step.heal_s or 0) for step in self.steps)
        return last_s + (RECOVERY_S if self.returns else self.watch_s)

    def drill(self) -> dict:
        return {
            "name": self.name,
            "title": self.name,
            "workload": {"append": {"clients": {"follow": 2, "pinned": self.pinned}, "rate": "10/s"}},
            "timeline": [step.entry() for step in self.steps],
            "worst_timing": self.worst_timing,
            "sequential": self.in_turn,
            "duration": f"{self.duration_s}s",
            "until": "recovered" if self.returns else "duration",
            "checks": {"acked_lost": 0, "two_writers_s": 0, "outage_s": f"{OUTAGE_LIMIT_S}s"},
        }


def _by_name(*failures: Failure) -> dict[str, Failure]:
    return {failure.name: failure for failure in failures}


def patroni_failures(unit: str, away_s: float) -> dict[str, Failure]:
    """Return Patroni's failures. ``away_s`` must be long enough for the failover to reach the clients."""
    stop, start = (f"systemctl {verb} {unit}" for verb in ("stop", "start"))
    announce = [Step("command", 1, host, command=ANNOUNCE_AGAIN) for host in STANDBYS]
    return _by_name(
        Failure("power-off", (Step("host_power_off", heal_s=away_s),), worst_timing=True),
        Failure(
            "partition", (*announce, Step("net_partition", heal_s=away_s)), pinned=True, worst_timing=True
        ),
        Failure(
            "kill-manager",
            (Step("process_kill", heal_s=away_s, process="manager"),),
            pinned=True,
            worst_timing=True,
        ),
        Failure("kill-postgres", (Step("process_kill", heal_s=20, process="postgres"),), worst_timing=True),
        Failure(
            "stop-manager", (Step("command", command=stop), Step("command", START_S + 15, command=start))
        ),
        Failure("reboot", (Step("command", command="systemctl reboot"),)),
        Failure("switchover", (Step("switchover"),)),
    )


def path_failures() -> dict[str, Failure]:
    """Return the failures of the clients' path, for a layout with PgBouncer and keepalived on each host."""
    announce = [Step("command", 1, host, command=ANNOUNCE_AGAIN) for host in STANDBYS]
    reboots = [
        Step("host_shutdown", START_S + place * REBOOT_S, host, heal_s=REBOOT_S)
        for place, host in enumerate((*STANDBYS, FIRST))
    ]
    flaps = [Step("net_partition", START_S + 12 * place, heal_s=cut_s) for place, cut_s in enumerate(FLAPS_S)]
    return _by_name(
        Failure("kill-pooler", (Step("process_kill", heal_s=OUTAGE_LIMIT_S + 5, process="pgbouncer"),)),
        Failure("rolling-reboot", tuple(reboots), in_turn=True),
        Failure("flapping", (*announce, *flaps), pinned=True),
    )


def repmgr_failures(away_s: float) -> dict[str, Failure]:
    """Return repmgr's failures. A former primary rejoins only where a step does what the runbook says."""
    stop, start = (f"systemctl {verb} repmgrd" for verb in ("stop", "start"))
    reboot = Step("command", command="systemctl reboot")
    switchover = f"cd / && {REPMGR} standby switchover --siblings-follow"
    return _by_name(
        Failure("power-off", (Step("host_power_off", heal_s=away_s),), returns=False),
        Failure("partition", (Step("net_partition", heal_s=away_s),), pinned=True, returns=False, watch_s=5),
        Failure("kill-manager", (Step("process_kill", heal_s=15, process="manager"),), pinned=True),
        Failure("kill-postgres", (Step("process_kill", process="postgres"),), returns=False, watch_s=away_s),
        Failure(
            "stop-manager", (Step("command", command=stop), Step("command", START_S + 15, command=start))
        ),
        Failure("reboot", (reboot, Step("command", START_S + away_s, command=rejoin_command("db2")))),
        Failure("switchover", (Step("command", host="db2", command=switchover),)),
    )


def pg_auto_failover_failures(away_s: float) -> dict[str, Failure]:
    """Return pg_auto_failover's failures. systemd restarts a killed pg_autoctl."""
    stop, start = (f"systemctl {verb} pgautofailover" for verb in ("stop", "start"))
    return _by_name(
        Failure("power-off", (Step("host_power_off", heal_s=away_s),)),
        Failure("partition", (Step("net_partition", heal_s=away_s),), pinned=True),
        Failure("kill-manager", (Step("process_kill", heal_s=15, process="manager"),), pinned=True),
        Failure("kill-postgres", (Step("process_kill", heal_s=15, process="postgres"),)),
        Failure(
            "stop-manager", (Step("command", command=stop), Step("command", START_S + away_s, command=start))
        ),
        Failure("monitor-off", (Step("host_power_off", host=MONITOR, heal_s=20),)),
        Failure("switchover", (Step("switchover"),)),
    )


FAILURES = {
    "debian": patroni_failures("patroni@15-main", away_s=48),
    "plain": patroni_failures("patroni", away_s=38) | path_failures(),
    "repmgr": repmgr_failures(away_s=35),
    "pgaf": pg_auto_failover_failures(away_s=42),
}
