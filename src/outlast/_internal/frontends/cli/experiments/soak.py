"""``outlast soak``: runs a long workload with regular failovers."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Final

import click

from outlast._internal.base.config import ClusterSpec, load_cluster, split_overrides
from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import ClusterError, HistoryError, UnavailableError
from outlast._internal.frontends.cli.console import ERR
from outlast._internal.frontends.cli.differences import accept_option
from outlast._internal.frontends.cli.experiments.by_dsn import allow_option, attaching, dsn_option
from outlast._internal.frontends.cli.experiments.verdict import show_run
from outlast._internal.frontends.cli.options import (
    Duration,
    RunOptions,
    as_it_is,
    bin_option,
    collect,
    given,
    image_option,
    json_option,
    junit_option,
    keep_option,
    lab_option,
    profile_option,
    runtime_option,
    seed_option,
    set_option,
    with_option,
)
from outlast._internal.frontends.cli.output import EXIT_CODES, asynchronous, print_json
from outlast._internal.frontends.cli.report_files import check_overwrites, write_junit
from outlast._internal.lab.clusters import lifecycle, lookup
from outlast._internal.lab.clusters.service_registry import absence_reason, watcher_addresses
from outlast._internal.lab.interfaces.base import Cluster, HasCandidates, HasPrimary, HasServers, Switchable
from outlast._internal.monitoring.services import with_monitoring
from outlast._internal.postgres.soak.log_files import SoakLogs
from outlast._internal.postgres.soak.plan import NAME, SoakTimes, check_settings, promotable, rotation
from outlast._internal.postgres.soak.runner import Director
from outlast._internal.results.checkers.base import Verdict
from outlast._internal.results.report.junit import junit
from outlast._internal.results.report.literal import literal_text
from outlast._internal.results.report.run_report import RunReport

PLAIN_EVERY: Final = 10
"""If stderr is not a terminal, only one in this many progress lines is printed."""


@dataclass(frozen=True, slots=True)
class SoakOptions(RunOptions):
    """The options of ``soak``. Times are in seconds, and ``config`` is a synonym of ``system``."""

    duration: float = 1800.0
    failover_interval: float = 300.0
    validation_interval: float = 60.0
    log_dir: Path = Path("test-logs")
    config: str | None = None
    extras: tuple[str, ...] = ()

    @property
    def source(self) -> str:
        """The preset or file of the cluster."""
        return next((source for source in (self.system, self.config) if source is not None), "six-node")

    def replay(self) -> list[str]:
        """Return the command line that repeats this soak."""
        return [
            *("outlast", "soak", "--duration", f"{self.duration:g}"),
            *("--failover-interval", f"{self.failover_interval:g}"),
            *("--validation-interval", f"{self.validation_interval:g}"),
            *given(("--config", self.config)),
            *given(*(("--with", extra) for extra in self.extras)),
            *self.words(),
        ]


@click.command()
@collect(
    SoakOptions,
    click.option(
        "--duration",
        type=Duration(),
        default="1800",
        show_default=True,
        help="Duration of the workload; at least 60 s.",
    ),
    click.option(
        "--failover-interval",
        type=Duration(),
        default="300",
        show_default=True,
        help="Time between failovers.",
    ),
    click.option(
        "--validation-interval",
        type=Duration(),
        default="60",
        show_default=True,
        help="Time between data validations.",
    ),
    click.option(
        "--log-dir",
        type=click.Path(path_type=Path, file_okay=False),
        default=Path("test-logs"),
        show_default=True,
        help="Directory for the logs, row counts and summary.",
    ),
    click.option("--system", metavar="S", help="Preset or cluster file to run on. Default: six-node."),
    click.option("--config", metavar="FILE", help="Cluster file to run on; the same as --system."),
    profile_option,
    runtime_option,
    image_option,
    bin_option,
    with_option,
    seed_option(),
    junit_option,
    keep_option,
    lab_option,
    dsn_option,
    allow_option,
    set_option,
    accept_option,
    json_option,
)
@asynchronous
@attaching
async def soak(options: SoakOptions) -> int:
    """Run a long workload with regular failovers, and compare every row on every node.

    The nodes take turns as the primary. Read-only nodes take part only in Outlast's own Patroni labs.
    The soak passes if every failover completes, every validation finds identical data, no committed row is lost or
    changed on any node, and replication lag stays under one second.
    """
    check_overwrites((), None, options.junit_file)
    if options.system is not None and options.config is not None:
        raise click.UsageError("--system and --config are synonyms; use only one of them")
    times = SoakTimes.asked(options.duration, options.failover_interval, options.validation_interval)
    spec = await _cluster(options, times)
    with _Progress() as progress, SoakLogs(options.log_dir, len(spec.nodes), progress.above) as diary:
        request = options.request(options.replay(), diary.line, options.overrides())
        try:
            async with request.cluster(spec, NAME) as cluster:
                for line in watcher_addresses(cluster):
                    diary.line(line)
                result = await Director(cluster, times, diary, progress, request).run()
        except asyncio.CancelledError:
            return _never_began(
                diary, "ended early: interrupted before a verdict was reached", options.as_json
            )
        except (ClusterError, HistoryError) as error:
            return _never_began(diary, f"ended early: {error.message}", options.as_json)
    report = result.report()
    write_junit(options.junit_file, lambda: junit([report]))
    if options.as_json:
        print_json(_document(report))
    else:
        show_run(
            report, *((kind.replace("_", " ").capitalize(), str(path)) for kind, path in diary.files.items())
        )
    return EXIT_CODES[result.verdict]


async def _cluster(options: SoakOptions, times: SoakTimes) -> ClusterSpec:
    """Return the cluster to soak, after validating it without starting a lab.

    Raises:
        ConfigError: An option or a setting is invalid.
        UnavailableError: The system does not support a soak.
    """
    for_cluster, for_drill = split_overrides(options.overrides())
    as_it_is(options.lab, options.system is not None, options.config is not None, for_cluster)
    if options.lab is not None:
        if options.extras:
            raise click.UsageError(
                "--with applies to a new lab, so it cannot be combined with --lab or --dsn"
            )
        attached = lookup.attach(options.lab, "load")
        if times.failovers():
            lookup.open_lab(options.lab, "switchover")
        check_settings(times, for_drill)
        _check_able(attached, times)
        return attached.spec
    spec = load_cluster(options.source, for_cluster)
    if "monitoring" in options.extras:
        spec = _monitored(spec)
    check_settings(times, for_drill)
    async with lifecycle.dry_lab(spec) as cluster:
        _check_able(cluster, times)
        candidates = promotable(spec, isinstance(cluster, HasCandidates))
        # Called only for validation: this raises an error if no standby can be promoted.
        rotation(candidates, spec.primary().name, len(times.failovers()))
    return spec


def _monitored(spec: ClusterSpec) -> ClusterSpec:
    """Return the cluster with monitoring. Raises UnavailableError if its dashboards would have no data."""
    spec = with_monitoring(spec, "grafana")
    for service in spec.services:
        if service.kind == "prometheus" and (reason := absence_reason(spec, service)):
            raise UnavailableError(f"cannot use --with monitoring: {reason}")
    return spec


def _check_able(cluster: Cluster, times: SoakTimes) -> None:
    """Raise UnavailableError if the system lacks a capability that the soak needs."""
    for need, what in (
        (HasServers, "has no PostgreSQL servers"),
        (HasPrimary, "has no primary"),
        (Switchable, "does not support switchovers"),
    ):
        if not isinstance(cluster, need) and (need is not Switchable or times.failovers()):
            raise UnavailableError(f"cannot run a soak: {cluster.spec.system} {what}")


def _document(report: RunReport) -> dict[str, JSON]:
    """Return the document that ``--json`` prints.

    It has the soak's measurements, its pass criteria, and a report in the same format as a drill's.
    """
    shown = ("name", "verdict", "summary", "value", "limit", "margin")
    documents = [check.to_document() for check in report.checks]
    return {
        "verdict": report.verdict,
        **(report.soak or {}),
        "criteria": [{key: document[key] for key in shown} for document in documents],
        "acked": report.acked,
        "acked_lost": report.acked_lost,
        "replicas_equal": report.replicas_equal,
        "seed": report.seed,
        "replay": report.replay,
        "store": report.store,
        "drills": [report.to_document()],
    }


def _never_began(diary: SoakLogs, reason: str, as_json: bool) -> int:
    """Record the verdict ``fail`` for a soak that ended without a history, and return the exit code."""
    diary.line(reason, "WARNING")
    diary.line("Verdict: FAIL", "WARNING")
    diary.summary(["PostgreSQL HA Cluster - Soak Test Summary", f"Verdict: FAIL ({reason})"])
    if as_json:
        files: dict[str, JSON] = {kind: str(path) for kind, path in diary.files.items()}
        print_json({"verdict": Verdict.FAIL, "ended": reason, "files": files, "criteria": [], "drills": []})
    return EXIT_CODES[Verdict.FAIL]


class _Progress:
    """The progress line.

    On a terminal, it is updated in place below the other output. Without a terminal, only one update in every
    ``PLAIN_EVERY`` is printed.
    """

    def __init__(self) -> None:
        self._status = ERR.status("") if ERR.is_terminal else None
        self._count = 0

    def __enter__(self) -> _Progress:
        if self._status is not None:
            self._status.start()
        return self

    def __exit__(self, *_error: object) -> None:
        if self._status is not None:
            self._status.stop()

    def __call__(self, message: str) -> None:
        if self._status is not None:
            self._status.update(literal_text(message))
        elif self._count % PLAIN_EVERY == 0:
            ERR.print(literal_text(message))
        self._count += 1

    @property
    def above(self) -> Callable[[str], None]:
        """A function that prints a permanent line above the progress line."""
        return lambda message: ERR.print(literal_text(message))


COMMANDS: Final = (soak,)
