"""The alerts drill: injects the cause of each alert, and measures when the alert reaches the webhook.

It begins with a quiet period under load. For each cause, it then injects the faults, waits for the alerts,
heals the faults, and waits until the cluster is healthy and no alert is firing.

The drill fails if an alert is missing, is late, or fires without its cause.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import random
import shutil
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from outlast._internal.base.clock import deadline_ns, now_ns, seconds_between
from outlast._internal.base.config import ClientsSpec, WorkloadSpec
from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import ClusterError, UnavailableError
from outlast._internal.drill.notify.notifier import notifying
from outlast._internal.drill.run.live_feed import LiveFeed, announced
from outlast._internal.drill.run.load import CLIENT_HOST, Load
from outlast._internal.drill.run.request import RunRequest
from outlast._internal.lab.clusters.service_registry import start_member
from outlast._internal.lab.interfaces.base import Cluster, HasServers
from outlast._internal.lab.interfaces.supervisor import RunSupervisor
from outlast._internal.lab.interfaces.wait import wait_for, wait_until_ready
from outlast._internal.monitoring.alerts.cases import CASES, AlertCase, AlertStage
from outlast._internal.monitoring.alerts.own_rules import OwnRuleRow, OwnRules, own_rules
from outlast._internal.monitoring.exporter.alert_log import ALERTS_FILE, AlertEvent, AlertLog
from outlast._internal.monitoring.rule_file import RuleFile
from outlast._internal.monitoring.services import watcher
from outlast._internal.results.checkers.base import Verdict, worst
from outlast._internal.results.history.store import RECORDINGS

LIMIT_S: Final = 15.0
QUIET_S: Final = 20.0
CALM_TIMEOUT_S: Final = 120.0
WHOLE_TIMEOUT_S: Final = 120.0
POLL_S: Final = 0.1
QUIET: Final = "quiet"


@dataclass(frozen=True, slots=True)
class Episode:
    """One period of the drill: the fault-free ("quiet") period, or one injected cause and the recovery from it.

    Attributes:
        due_ns: When the cause's last fault was injected, or 0 for the quiet period. An alert's delay counts from
            this time.
        end_ns: When the period ended, which is normally after the cluster recovered and the alerts resolved.
    """

    cause: str
    expected: tuple[str, ...]
    allowed: tuple[str, ...]
    start_ns: int
    due_ns: int
    end_ns: int


@dataclass(frozen=True, slots=True)
class AlertRow:
    """The result for one alert.

    Attributes:
        delay_s: The time from the cause until the webhook received the alert, or None if it did not fire.
        false_alarms: How often the alert fired although its cause had not been injected.
        skipped: Why the alert's cause could not be injected on this cluster, or "".
    """

    alert: str
    cause: str
    expected: bool
    fired: bool
    delay_s: float | None
    false_alarms: int
    skipped: str = ""

    @property
    def is_good(self) -> bool:
        """Whether the alert had no false alarms and, if it was expected, fired in time."""
        in_time = self.delay_s is not None and self.delay_s <= LIMIT_S
        return self.false_alarms == 0 and (in_time or not self.expected)


@dataclass(frozen=True, slots=True)
class AlertReport:
    """The result of an alerts drill."""

    system: str
    profile: str
    seed: int
    quiet_s: float
    duration_s: float
    rows: tuple[AlertRow, ...]
    false_alarms: tuple[tuple[AlertEvent, Episode], ...] = field(default=())
    rules_file: str | None = None
    own: tuple[OwnRuleRow, ...] = ()

    @property
    def verdict(self) -> Verdict:
        """The drill's verdict: fail if an alert was missing, late or false, else invalid if none was tested.

        If the user gave a rule file, only the rules in that file decide the verdict. The built-in alerts are
        still reported.
        """
        if self.rules_file is not None:
            return worst(Verdict.PASS if row.is_good else Verdict.FAIL for row in self.own)
        if not all(row.is_good for row in self.rows):
            return Verdict.FAIL
        return Verdict.INVALID if all(row.skipped for row in self.rows) else Verdict.PASS

    def to_document(self) -> dict[str, JSON]:
        """Return the report as ``--json`` prints it."""
        return {
            "drill": "alerts",
            "system": self.system,
            "profile": self.profile,
            "verdict": str(self.verdict),
            "seed": self.seed,
            "quiet_s": self.quiet_s,
            "duration_s": self.duration_s,
            "limit_s": LIMIT_S,
            "alerts": [
                {
                    "alert": row.alert,
                    "cause": row.cause,
                    "expected": row.expected,
                    "fired": row.fired,
                    "delay_s": row.delay_s,
                    "false_alarms": row.false_alarms,
                    "skipped": row.skipped or None,
                }
                for row in self.rows
            ],
            "false_alarms": [
                {
                    "alert": event.name,
                    "during": episode.cause,
                    "at_s": round(seconds_between(episode.start_ns, event.at_ns), 3),
                    "labels": dict(event.labels),
                }
                for event, episode in self.false_alarms
            ],
            "rules_file": self.rules_file,
            "rules": [row.to_document() for row in self.own],
        }


def judge(
    events: Sequence[AlertEvent], episodes: Sequence[Episode], skipped: Sequence[tuple[AlertCase, str]]
) -> tuple[tuple[AlertRow, ...], tuple[tuple[AlertEvent, Episode], ...]]:
    """Return the result for each alert, and the false alarms. A pure function; O(events × episodes)."""
    false = [
        (event, episode)
        for episode in episodes
        for event in events
        if event.is_firing
        and episode.start_ns <= event.at_ns < episode.end_ns
        and event.name not in (*episode.expected, *episode.allowed)
    ]
    counts = {
        name: sum(event.name == name for event, _ in false) for name in {alert.name for alert, _ in false}
    }
    rows = []
    for episode in episodes:
        for name in episode.expected:
            heard = [alert for alert in events if episode.start_ns <= alert.at_ns < episode.end_ns]
            fired = [alert.at_ns for alert in heard if alert.is_firing and alert.name == name]
            delay_s = max(0.0, round(seconds_between(episode.due_ns, min(fired)), 3)) if fired else None
            rows.append(AlertRow(name, episode.cause, True, bool(fired), delay_s, counts.pop(name, 0)))
    for case, why in skipped:
        rows += [
            AlertRow(name, case.cause, False, False, None, counts.pop(name, 0), why) for name in case.expected
        ]
    rows += [AlertRow(name, "none", False, True, None, count) for name, count in sorted(counts.items())]
    return tuple(rows), tuple(false)


def check_watched(cluster: Cluster) -> None:
    """Raise UnavailableError unless the lab has Prometheus, Alertmanager and the exporter."""
    for kind in ("exporter", "prometheus", "alertmanager"):
        service = watcher(cluster.spec, kind)
        if service is None or service.name not in cluster.lab.hosts:
            raise UnavailableError(
                f"the alerts drill requires the {kind} service in the lab",
                hint="run outlast doctor to check for missing programs, and start the lab with --with monitoring",
            )


async def run_alert_drill(
    cluster: Cluster,
    request: RunRequest,
    *,
    throwaway: bool,
    quiet_s: float = QUIET_S,
    rules: RuleFile | None = None,
) -> AlertReport:
    """Inject each alert's cause into a running, monitored cluster, and write alerts.json to the run directory.

    Args:
        throwaway: Whether the lab is removed afterwards. If so, the drill may leave it with two primaries.
        quiet_s: The length of the initial period without faults.
        rules: The user's alerting rules. They run alongside the built-in rules, and they alone decide the
            verdict.

    Raises:
        UnavailableError: The lab has no monitoring.
        ClusterError: The cluster does not recover.
    """
    check_watched(cluster)
    service = watcher(cluster.spec, "exporter")
    assert service is not None
    seed, say, folder = request.seed, request.say, request.new_folder("alerts")
    log = AlertLog(cluster.lab.hosts[service.name].folder / ALERTS_FILE)
    stage = AlertStage(cluster, random.Random(f"alerts/{seed}"))
    skipped = [(case, why) for case in CASES if (why := _why_not(case, stage, throwaway))]
    # Cases from which the system cannot recover run last.
    tried = sorted(
        (case for case in CASES if not _why_not(case, stage, throwaway)),
        key=lambda candidate: candidate.spoils(stage),
    )
    load = Load(cluster, folder / RECORDINGS, seed)
    feed = LiveFeed(
        folder,
        folder / RECORDINGS,
        cluster.lab.name,
        "alerts",
        cluster.spec.system,
        0.0,
        announced(cluster.lab),
    )
    began = now_ns()
    supervisor = RunSupervisor(folder / RECORDINGS)
    episodes: list[Episode] = []
    about: dict[str, JSON] = {"lab": cluster.lab.name, "drill": "alerts", "run": folder.name}
    async with (
        supervisor.running(),
        feed.publishing(),
        notifying(cluster, about, say) as tell,
        own_rules(cluster, rules, say) as own,
    ):
        await wait_until_ready(cluster, WHOLE_TIMEOUT_S)
        await _wait_for_no_alerts(cluster, log, say)

        async def run_episodes() -> None:
            if isinstance(cluster, HasServers):
                append = WorkloadSpec(name="append", clients=ClientsSpec(follow=4), rate_per_s=200.0)
                feed.begin(await load.start((append,)), ())
            say(f"running without faults for {quiet_s:g} s to check for false alerts")
            start = now_ns()
            await asyncio.sleep(quiet_s)
            episodes.append(Episode(QUIET, (), (), start, 0, now_ns()))
            for case in tried:
                episodes.append(await _episode(stage, case, log, say, own))

        try:
            await supervisor.guard(run_episodes())
        finally:
            feed.end(now_ns())
            await asyncio.shield(_clear(stage, load, folder))
        rows, false = judge([event for event in log.events() if not event.is_own], episodes, skipped)
        duration_s = round(seconds_between(began, now_ns()), 3)
        report = AlertReport(
            *(cluster.spec.system, cluster.spec.profile, seed, quiet_s, duration_s, rows, false),
            rules_file=None if rules is None else rules.path,
            own=() if own is None else await own.rows(log, episodes),
        )
        feed.phase, feed.verdict = "done", report.verdict
        tell("verdict", {"verdict": str(report.verdict)})
    (folder / "alerts.json").write_text(json.dumps(report.to_document(), indent=1))
    return report


def _why_not(case: AlertCase, stage: AlertStage, throwaway: bool) -> str:
    """Return why a case must be skipped, or ""."""
    if why := case.needs(stage):
        return why
    if case.spoils(stage) and not throwaway:
        return (
            f"{stage.cluster.spec.system} cannot recover from this fault automatically, so it is tested only in a "
            "temporary lab (without --lab)"
        )
    return ""


async def _episode(
    stage: AlertStage, case: AlertCase, log: AlertLog, say: Callable[[str], None], own: OwnRules | None
) -> Episode:
    start = now_ns()
    say(case.cause)
    try:
        due = await case.make(stage)
        deadline = deadline_ns(LIMIT_S)
        while True:
            events = [event for event in log.events() if event.is_firing and not event.is_own]
            fired = {event.name for event in events if event.at_ns >= start}
            late = [name for name in case.expected if name not in fired]
            if not late:
                say(f"{', '.join(case.expected)} fired within {seconds_between(due, now_ns()):.1f} s")
                break
            if now_ns() > deadline:
                say(f"{', '.join(late)} did not fire within {LIMIT_S:g} s")
                break
            await asyncio.sleep(POLL_S)
        if own is not None:
            await own.hear(log, start)
    finally:
        await asyncio.shield(stage.heal())
    if case.spoils(stage):
        return Episode(case.cause, case.expected, case.allowed, start, due, now_ns())
    await _start_all(stage.cluster)
    await wait_until_ready(stage.cluster, WHOLE_TIMEOUT_S)
    await _wait_for_no_alerts(stage.cluster, log, say)
    return Episode(case.cause, case.expected, case.allowed, start, due, now_ns())


async def _start_all(cluster: Cluster) -> None:
    for member in cluster.spec.members():
        host = cluster.lab.hosts.get(member.name)
        if host is not None and host.is_on:
            await start_member(cluster, member.name)


async def _wait_for_no_alerts(cluster: Cluster, log: AlertLog, say: Callable[[str], None]) -> None:
    """Wait until no built-in alert is firing. On timeout, raise ClusterError with the names of the firing alerts."""

    async def missing() -> str:
        return ", ".join(log.firing())

    if log.firing():
        say("waiting for the alerts to be resolved")
    await wait_for(missing, CALM_TIMEOUT_S, f"all alerts in {cluster.lab.name} to resolve")


async def _clear(stage: AlertStage, load: Load, folder: Path) -> None:
    with contextlib.suppress(ClusterError):
        await stage.heal()
    if CLIENT_HOST in stage.cluster.lab.hosts:
        await load.stop()
    await asyncio.to_thread(shutil.rmtree, folder / RECORDINGS, True)
