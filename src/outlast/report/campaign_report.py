"""A campaign as reports show it: how often each cell fails, why, how long its outages are, and whether cells differ.

Made from the stored rows alone, and small: 10,000 runs take less than a second.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Sequence
from dataclasses import asdict, dataclass
from typing import Final

from outlast.checkers.base import Verdict
from outlast.history.campaigns import DRILL, CampaignRun, CampaignStore
from outlast.history.documents import Documented, document_of
from outlast.history.fast_forward import SKIPPED_DETECTION
from outlast.history.history import JSON
from outlast.report.postgresql_version import version_lines
from outlast.report.statistics import Comparison, Quantile, compare_rates, compare_values, quantiles, wilson
from outlast.report.suite_report import SKIPPED

ECDF_STEPS: Final = 100
SHARES: Final = {"p50": 0.5, "p90": 0.9, "p99": 0.99}
"""The quantiles of outages that are shown, by name."""


@dataclass(frozen=True, slots=True)
class FailureGroup:
    """Failures of one kind. signature: which checks failed, and why. reason, replay, store: of the first of them."""

    signature: str
    runs: int
    reason: str
    replay: str
    store: str


@dataclass(frozen=True, slots=True)
class FreshRepeat:
    """A run that failed on a reused lab, and its repeat on a fresh one; fresh is None until that has ended."""

    reused: CampaignRun
    fresh: CampaignRun | None

    def __str__(self) -> str:
        reused, fresh = self.reused, self.fresh
        where = f" with {reused.settings}" if reused.settings else ""
        again = "not repeated yet" if fresh is None else _result(fresh)
        return f"seed {reused.seed}{where} on a reused lab: {_result(reused)}; on a fresh lab: {again}"

    def to_document(self) -> dict[str, JSON]:
        """Return it as it is printed."""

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
    """The outages of a cell's runs, seconds. quantiles: by the names of SHARES.

    ecdf: (seconds, share of the runs that were out for no longer), ascending; at most ECDF_STEPS of them.
    """

    quantiles: dict[str, Quantile]
    min: float
    max: float
    ecdf: tuple[tuple[float, float], ...]

    def to_document(self) -> dict[str, JSON]:
        """Return it as it is printed: each quantile, and the interval that holds the true one."""
        found = self.quantiles.items()
        return {
            **{name: round(one.value, 3) for name, one in found},
            "min": self.min,
            "max": self.max,
            "ecdf": [list(step) for step in self.ecdf],
            "intervals": {name: [round(one.low, 3), round(one.high, 3)] for name, one in found},
        }


@dataclass(frozen=True, slots=True)
class CampaignCell:
    """The runs with the same settings. counted: those that passed or failed; the others prove nothing.

    rate: None where nothing was counted. skipped: why the drill cannot be run so, "" where it can. repeated: runs
    that were begun more than once; a limit of time that they missed at first is not in the rate. reused: runs
    on the lab of an earlier one. fast_forward: whether detection was skipped in its runs.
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

    @property
    def rate(self) -> float | None:
        """The share of failures among the counted."""
        return self.failed / self.counted if self.counted else None

    def to_document(self) -> dict[str, JSON]:
        """Return it as it is printed. rate_low, rate_high: Wilson, 95 %."""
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
    """Whether a cell differs from the first of its drill: in how often it fails, and in how long its outages are."""

    settings: str
    base: str
    rate: Comparison
    outage_s: Comparison


@dataclass(frozen=True, slots=True)
class CampaignReport:
    """A campaign, however far it has come.

    first_bad: of each drill whose first settings never failed, the first that did, in the order they were given.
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

    @property
    def fast_forward_lines(self) -> tuple[str, ...]:
        """A warning if detection was skipped in some runs; else nothing."""
        return (SKIPPED_DETECTION,) if any(cell.fast_forward for cell in self.cells) else ()

    def to_document(self) -> dict[str, JSON]:
        """Return it as ``outlast campaign --json`` prints it."""
        return document_of(
            self,
            "drill verdict version_lines seed replay store started cells differences first_bad fresh_repeats",
        )


def campaign_verdict(runs: Sequence[CampaignRun]) -> Verdict:
    """Return ``fail`` with one failure, ``invalid`` without a run that counts, else ``pass``."""
    verdicts = {run.verdict for run in runs}
    return next((verdict for verdict in (Verdict.FAIL, Verdict.PASS) if verdict in verdicts), Verdict.INVALID)


def campaign_report(store: CampaignStore) -> CampaignReport:
    """Return the report of a stored campaign."""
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
        skipped=next((run.reason for run in runs if run.verdict == SKIPPED), ""),
        outage_s=_spread(outages) if outages else None,
        failures=tuple(
            FailureGroup(name, len(group), group[0].reason, group[0].replay, group[0].store)
            for name, group in sorted(groups.items(), key=lambda item: -len(item[1]))
        ),
    )


def _outages(runs: Sequence[CampaignRun]) -> list[float]:
    """Return the outages of the runs that count."""
    counted = (run for run in runs if run.verdict in (Verdict.PASS, Verdict.FAIL))
    return [run.outage_s for run in counted if run.outage_s is not None]


def _spread(outages: Sequence[float]) -> OutageSpread:
    found = quantiles(outages, list(SHARES.values()))
    order, count = sorted(outages), len(outages)
    marks = sorted({order[-(-step * count // ECDF_STEPS) - 1] for step in range(1, ECDF_STEPS + 1)})
    ecdf = tuple((seconds, round(bisect_right(order, seconds) / count, 4)) for seconds in marks)
    return OutageSpread(dict(zip(SHARES, found, strict=True)), order[0], order[-1], ecdf)
