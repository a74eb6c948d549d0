"""The report of a campaign: each cell's failure rate, kinds of failure and downtime, and how the cells differ.

A cell is the set of runs with the same settings. The report is computed only from the summary of each run that the
campaign has stored. That takes less than a second for 10,000 runs.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Sequence
from dataclasses import asdict, dataclass
from typing import Final

from outlast._internal.base.documents import JSON, Documented, document_of
from outlast._internal.results.checkers.base import Verdict
from outlast._internal.results.history.attempts import InconclusiveAttempt
from outlast._internal.results.history.campaigns import DRILL, CampaignRun, CampaignStore
from outlast._internal.results.history.fast_forward import SKIPPED_DETECTION
from outlast._internal.results.report.postgresql_version import version_lines
from outlast._internal.results.report.statistics import (
    Comparison,
    Quantile,
    compare_rates,
    compare_values,
    quantiles,
    wilson,
)
from outlast._internal.results.report.suite_report import SKIPPED

ECDF_STEPS: Final = 100
SHARES: Final = {"p50": 0.5, "p90": 0.9, "p99": 0.99}
"""The quantiles of downtime that are reported, by name."""


@dataclass(frozen=True, slots=True)
class FailureGroup:
    """A group of runs that failed in the same way.

    Attributes:
        signature: Which checks failed, and why.
        reason: The summary of the first run's failed checks. ``replay`` and ``store`` are also from that run.
    """

    signature: str
    runs: int
    reason: str
    replay: str
    store: str


@dataclass(frozen=True, slots=True)
class FreshRepeat:
    """A run that failed on a reused lab, and its repeat on a fresh lab. ``fresh`` is None until the repeat ends."""

    reused: CampaignRun
    fresh: CampaignRun | None

    def __str__(self) -> str:
        reused, fresh = self.reused, self.fresh
        where = f" with {reused.settings}" if reused.settings else ""
        again = "not repeated yet" if fresh is None else _result(fresh)
        return f"seed {reused.seed}{where} on a reused lab: {_result(reused)}; on a fresh lab: {again}"

    def to_document(self) -> dict[str, JSON]:

        def result(run: CampaignRun) -> JSON:
            return {key: getattr(run, key) for key in ("verdict", "signature", "reason", "store")}

        return {
            "settings": self.reused.settings,
            "seed": self.reused.seed,
            "reused": result(self.reused),
            "fresh": None if self.fresh is None else result(self.fresh),
        }


def _result(run: CampaignRun) -> str:
    return ", ".join(filter(None, (run.verdict, run.signature or run.reason, run.store)))


@dataclass(frozen=True, slots=True)
class OutageSpread:
    """The distribution of downtime, in seconds, over the runs with the same settings that passed or failed.

    Attributes:
        quantiles: The quantiles, keyed by the names in ``SHARES``.
        ecdf: The empirical distribution function, as at most ``ECDF_STEPS`` ascending pairs. Each pair holds a
            downtime, and the fraction of runs that did not exceed that downtime.
    """

    quantiles: dict[str, Quantile]
    min: float
    max: float
    ecdf: tuple[tuple[float, float], ...]

    def to_document(self) -> dict[str, JSON]:
        """Return the JSON form, which includes each quantile's confidence interval."""
        found = self.quantiles.items()
        return {
            **{name: round(estimate.value, 3) for name, estimate in found},
            "min": self.min,
            "max": self.max,
            "ecdf": [list(step) for step in self.ecdf],
            "intervals": {
                name: [round(estimate.low, 3), round(estimate.high, 3)] for name, estimate in found
            },
        }


@dataclass(frozen=True, slots=True)
class CampaignCell:
    """The results of the runs that have the same settings.

    Attributes:
        counted: The number of runs that passed or failed. The others are inconclusive.
        repeated: The number of runs that were retried. The report lists their earlier attempts.
        skipped: Why the drill cannot run with these settings, or "" if it can.
        reused: The number of runs on a reused lab.
        fast_forward: Whether any run was fast-forwarded, which skips the wait for the cluster to detect a failure.
        last_error: The error that ended the last run, or "".
    """

    settings: str
    runs: int
    counted: int
    failed: int
    repeated: int
    skipped: str
    outage_s: OutageSpread | None
    failures: tuple[FailureGroup, ...]
    reused: int = 0
    fast_forward: bool = False
    last_error: str = ""

    @property
    def rate(self) -> float | None:
        """The fraction of the counted runs that failed, or None if there are none."""
        return self.failed / self.counted if self.counted else None

    def to_document(self) -> dict[str, JSON]:
        """Return the JSON form. ``rate_low`` and ``rate_high`` are the 95% Wilson interval of the failure rate."""
        low, high = wilson(self.failed, self.counted)
        return {
            "settings": self.settings,
            "runs": self.runs,
            "counted": self.counted,
            "invalid": self.runs - self.counted,
            "failed": self.failed,
            "repeated": self.repeated,
            "reused": self.reused,
            "fast_forward": self.fast_forward,
            "rate": None if self.rate is None else round(self.rate, 4),
            "rate_low": round(low, 4),
            "rate_high": round(high, 4),
            "skipped": self.skipped or None,
            "outage_s": None if self.outage_s is None else self.outage_s.to_document(),
            "signatures": [asdict(group) for group in self.failures],
        }


@dataclass(frozen=True, slots=True)
class CellDifference(Documented):
    """Compares the failure rate and downtime of two cells (groups of runs with the same settings).

    ``base`` names the reference cell. The reference is the same drill's first cell with a conclusive run (a pass or a
    failure).
    """

    settings: str
    base: str
    rate: Comparison
    outage_s: Comparison


@dataclass(frozen=True, slots=True)
class CampaignReport:
    """The report of a campaign, which may still be running.

    Attributes:
        first_bad: For each drill, the settings of its first cell (group of runs with the same settings) that has a
            failed run. Cells are in the order that the user specified. A drill is omitted if it never failed, or if
            it already failed in its first cell with a conclusive run.
    """

    drill: str
    verdict: Verdict
    seed: int
    replay: str
    store: str
    started: str
    cells: tuple[CampaignCell, ...]
    differences: tuple[CellDifference, ...]
    first_bad: tuple[str, ...]
    version_lines: tuple[str, ...] = ()
    fresh_repeats: tuple[FreshRepeat, ...] = ()
    inconclusive_attempts: tuple[InconclusiveAttempt, ...] = ()

    @property
    def fast_forward_lines(self) -> tuple[str, ...]:
        """A warning if any run skipped the wait for the cluster to detect a failure, or else ()."""
        return (SKIPPED_DETECTION,) if any(cell.fast_forward for cell in self.cells) else ()

    def to_document(self) -> dict[str, JSON]:
        """Return the document that ``outlast campaign --json`` prints."""
        return document_of(
            self,
            "drill verdict version_lines seed replay store started cells differences first_bad fresh_repeats "
            "inconclusive_attempts",
        )


def campaign_verdict(runs: Sequence[CampaignRun]) -> Verdict:
    """Return ``fail`` if any run failed, or else ``pass`` or ``invalid``.

    A pass requires that each cell that ran has a passing run, and that its last run did not end with an error.
    """
    if any(run.verdict == Verdict.FAIL for run in runs):
        return Verdict.FAIL
    passed = {run.settings for run in runs if run.verdict == Verdict.PASS}
    last_runs = {run.settings: run for run in runs if run.verdict != SKIPPED}
    is_conclusive = all(run.settings in passed and not _error_of(run) for run in last_runs.values())
    return Verdict.PASS if passed and is_conclusive else Verdict.INVALID


def _error_of(run: CampaignRun) -> str:
    """Return the error that ended a run before it could be checked, or ""."""
    return run.reason if run.verdict == Verdict.INVALID and not run.signature else ""


def campaign_report(store: CampaignStore) -> CampaignReport:
    plan = store.plan
    names = [" ".join(cell) for cell in plan.cells]
    by_cell: dict[str, list[CampaignRun]] = {name: [] for name in names}
    for run in store.runs:
        by_cell[run.settings].append(run)
    cells = tuple(_cell(name, runs) for name, runs in by_cell.items())
    by_drill: dict[str, list[CampaignCell]] = {}
    for settings, cell in zip(plan.cells, cells, strict=True):
        if cell.counted:
            by_drill.setdefault(
                next((text for text in settings if text.startswith(f"{DRILL}=")), ""), []
            ).append(cell)
    bad = [
        [cell.settings for cell in group if cell.failed] for group in by_drill.values() if not group[0].failed
    ]
    return CampaignReport(
        drill=plan.drill,
        verdict=campaign_verdict(store.runs),
        seed=plan.seed,
        replay=plan.replay,
        store=str(store.folder),
        started=plan.started,
        cells=cells,
        differences=tuple(
            CellDifference(
                other.settings,
                first.settings,
                compare_rates(first.failed, first.counted, other.failed, other.counted),
                compare_values(_outages(by_cell[first.settings]), _outages(by_cell[other.settings])),
            )
            for first, *others in by_drill.values()
            for other in others
        ),
        first_bad=tuple(settings[0] for settings in bad if settings),
        version_lines=version_lines((run.postgresql_version, run.version_warning) for run in store.runs),
        inconclusive_attempts=tuple(store.inconclusive_attempts),
        fresh_repeats=tuple(
            FreshRepeat(run, store.repeats.get((run.settings, run.number)))
            for run in store.runs
            if run.on_reused_lab and run.verdict == Verdict.FAIL
        ),
    )


def _cell(settings: str, runs: Sequence[CampaignRun]) -> CampaignCell:
    made = [run for run in runs if run.verdict != SKIPPED]
    failures = [run for run in made if run.verdict == Verdict.FAIL]
    groups: dict[str, list[CampaignRun]] = {}
    for run in failures:
        groups.setdefault(run.signature, []).append(run)
    outages = _outages(made)
    return CampaignCell(
        settings=settings,
        runs=len(made),
        counted=sum(run.verdict in (Verdict.PASS, Verdict.FAIL) for run in made),
        failed=len(failures),
        repeated=sum(run.tries > 1 for run in made),
        reused=sum(run.on_reused_lab for run in made),
        fast_forward=any(run.fast_forward for run in made),
        last_error=_error_of(made[-1]) if made else "",
        skipped=next((run.reason for run in runs if run.verdict == SKIPPED), ""),
        outage_s=_spread(outages) if outages else None,
        failures=tuple(
            FailureGroup(name, len(group), group[0].reason, group[0].replay, group[0].store)
            for name, group in sorted(groups.items(), key=lambda item: -len(item[1]))
        ),
    )


def _outages(runs: Sequence[CampaignRun]) -> list[float]:
    """Return the downtimes of the runs that passed or failed."""
    counted = (run for run in runs if run.verdict in (Verdict.PASS, Verdict.FAIL))
    return [run.outage_s for run in counted if run.outage_s is not None]


def _spread(outages: Sequence[float]) -> OutageSpread:
    found = quantiles(outages, list(SHARES.values()))
    order, count = sorted(outages), len(outages)
    marks = sorted({order[-(-step * count // ECDF_STEPS) - 1] for step in range(1, ECDF_STEPS + 1)})
    ecdf = tuple((seconds, round(bisect_right(order, seconds) / count, 4)) for seconds in marks)
    return OutageSpread(dict(zip(SHARES, found, strict=True)), order[0], order[-1], ecdf)
