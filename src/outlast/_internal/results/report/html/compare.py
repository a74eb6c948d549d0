"""The HTML page that compares runs: their downtime, data loss and settings, and the spread of their figures."""

from __future__ import annotations

import statistics
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from outlast._internal.base.wording import plural, rounded_seconds
from outlast._internal.results.checkers.base import Verdict, worst
from outlast._internal.results.history.history import History
from outlast._internal.results.history.store import RunDocument
from outlast._internal.results.report.html.axes import TimeFrame, nice_ticks
from outlast._internal.results.report.html.chart import ChartPanel, throughput_panel
from outlast._internal.results.report.html.lanes import Bar, ChartData, fault_bars, run_end_s
from outlast._internal.results.report.html.page import clock_words, render, settings_of
from outlast._internal.results.report.html.series import OpTimes, bucket_width_s, op_times, series
from outlast._internal.results.report.postgresql_version import version_lines
from outlast._internal.results.report.run_report import Number, RunReport, run_report
from outlast._internal.results.report.summary import summarize

StoredRun = tuple[tuple[History, RunDocument], Path]
"""A loaded run, and the directory that it is stored in."""

MINIS_MAX: Final = 40
MINI_BUCKETS: Final = 200
_SPREADS: Final = {
    "acked_lost": ("Data loss (RPO), in writes", ""),
    "outage_s": ("Downtime (RTO), in seconds", "s"),
    "two_writers_s": ("Split brain, in seconds", "s"),
    "availability": ("Availability", ""),
    "rejoin_s": ("Time to rejoin, in seconds", "s"),
}
_FIGURES: Final[Mapping[str, Callable[[RunReport], Number | None]]] = {
    "outage_s": lambda run: run.downtime_s,
    "acked_lost": lambda run: run.acked_lost,
    "two_writers_s": lambda run: run.two_writers_s,
    "availability": lambda run: run.availability,
    "rejoin_s": lambda run: run.rejoin_s,
}
_NOT_COMPARED: Final = ("cluster.name", "drill.name", "drill.title", "drill.description")


@dataclass(frozen=True, slots=True)
class ComparedRun:
    """The data of one run that the comparison needs. ``times`` and ``data`` are for its small chart."""

    run: RunReport
    document: RunDocument
    settings: Mapping[str, str]
    times: OpTimes
    data: ChartData


@dataclass(frozen=True, slots=True)
class SmallChart:
    """A small chart of a run's throughput and faults. ``number`` is the run's row in the table, starting at 1."""

    number: int
    run: RunReport
    panel: ChartPanel
    bands: tuple[Bar, ...]


@dataclass(frozen=True, slots=True)
class Dot:
    """One run's value in a dot plot. ``place`` is its position in percent from the left."""

    number: int
    place: float
    text: str
    verdict: str


@dataclass(frozen=True, slots=True)
class SpreadRow:
    """A row of a dot plot, for the runs that have the same drill, system, profile, sync mode and versions.

    Attributes:
        low: The position of the minimum, in percent.
        middle: The position of the median, in percent.
        high: The position of the maximum, in percent.
        words: The median, minimum and maximum as text.
    """

    kind: str
    dots: tuple[Dot, ...]
    low: float
    middle: float
    high: float
    words: str


@dataclass(frozen=True, slots=True)
class Spread:
    """A dot plot of one measurement over all runs, with a row for each group of runs that have the same setup.

    Attributes:
        ticks: The ticks of the shared scale, as (position in percent, label) pairs.
    """

    name: str
    title: str
    rows: tuple[SpreadRow, ...]
    ticks: tuple[tuple[float, str], ...]


def compare_page(runs: Iterable[StoredRun]) -> str:
    """Return the page that compares runs, in the order given."""
    return render("compare.html.j2", **comparison_values(runs))


def comparison_values(runs: Iterable[StoredRun]) -> dict[str, object]:
    """Return the variables for the comparison page's template."""
    kept = [_keep(history, document, folder) for (history, document), folder in runs]
    end_s = max(side.data.end_s for side in kept)
    differing = _differing(kept)
    common, kinds = _kinds(kept)
    versions = [side.run.postgresql for side in kept]
    verdicts = [side.run.verdict.value for side in kept]
    return {
        "verdict": str(worst(Verdict(verdict) for verdict in verdicts)),
        "tally": _tally(verdicts),
        "summaries": [summarize(side.run) for side in kept],
        "runs": [side.run for side in kept],
        "documents": [side.document for side in kept],
        "common": common,
        "version_lines": version_lines((version.ran, version.warning) for version in versions),
        "kinds": kinds,
        "spreads": [
            spread
            for name in _SPREADS
            if (spread := _spread(name, [side.run for side in kept], kinds)) is not None
        ],
        "differing": differing,
        "settings": [side.settings for side in kept],
        "minis": [_small_chart(number, side, end_s) for number, side in enumerate(kept[:MINIS_MAX], 1)],
        "started": [clock_words(side.document.started) for side in kept],
        "mini_ticks": [(round(value / end_s * 100, 2), f"{value:g} s") for value in nice_ticks(0, end_s, 8)],
    }


def _tally(verdicts: list[str]) -> str:
    """Return how many runs had each verdict, as a sentence."""
    if set(verdicts) == {"pass"}:
        return f"All {len(verdicts):,} runs passed."
    verbs = {"fail": "failed", "pass": "passed", "invalid": "invalid", "unknown": "unknown"}
    counts = [f"{verdicts.count(name):,} {verb}" for name, verb in verbs.items() if name in verdicts]
    return f"{plural(len(verdicts), 'run')}: {', '.join(counts)}."


def _keep(history: History, document: RunDocument, folder: Path) -> ComparedRun:
    times = op_times(history)
    data = ChartData(history, times, (), run_end_s(history, times))
    settings = {
        **dict(settings_of(document)),
        **{f"version.{name}": number for name, number in document.versions.items()},
    }
    return ComparedRun(run_report(history, document, Path(folder.name)), document, settings, times, data)


def _small_chart(number: int, kept: ComparedRun, end_s: float) -> SmallChart:
    frame = TimeFrame(0.0, end_s)
    coarse = series(kept.times, 0.0, end_s, bucket_width_s(end_s, MINI_BUCKETS))
    bands = tuple(fault_bars(kept.data, frame))
    return SmallChart(number, kept.run, throughput_panel(frame, coarse, None), bands)


def _differing(kept: list[ComparedRun]) -> list[str]:
    """Return the settings and versions in which the runs differ, except those in ``_NOT_COMPARED``."""
    keys = dict.fromkeys(key for side in kept for key in side.settings)
    return [
        key for key in keys if key not in _NOT_COMPARED and len({side.settings.get(key) for side in kept}) > 1
    ]


def _parts(kept: ComparedRun) -> dict[str, str]:
    """Return the labels that describe a run: its drill and system, profile, sync mode and versions."""
    run = kept.run
    return {
        "drill": f"{run.drill} on {run.system}",
        "profile": f"profile {run.profile}",
        **({"sync": f"sync {run.sync}"} if run.sync else {}),
        **{f"version of {name}": f"{name} {version}" for name, version in kept.document.versions.items()},
    }


def _kinds(kept: list[ComparedRun]) -> tuple[str, list[str]]:
    """Return a description of the setup that all runs share, and a label for each run that shows how it differs."""
    parts = [_parts(side) for side in kept]
    names = list(dict.fromkeys(name for split in parts for name in split))
    common = [name for name in names if len({split.get(name) for split in parts}) == 1]
    apart = [", ".join(text for name, text in split.items() if name not in common) for split in parts]
    return ", ".join(parts[0][name] for name in common), [label or parts[0]["drill"] for label in apart]


def _spread(name: str, runs: list[RunReport], kinds: list[str]) -> Spread | None:
    title, unit = _SPREADS[name]
    known = {
        number: float(value)
        for number, run in enumerate(runs, 1)
        if (value := _FIGURES[name](run)) is not None
    }
    if not known:
        return None
    ticks = nice_ticks(0, 1.0 if name == "availability" else max(known.values()) or 1.0, 5)
    top = max(*known.values(), ticks[-1]) or 1.0

    def words(value: float) -> str:
        if name == "availability":
            return f"{value:.1%}"
        return rounded_seconds(value) if unit else f"{value:,.0f}"

    rows = []
    for kind in dict.fromkeys(kinds):
        mine = {number: value for number, value in known.items() if kinds[number - 1] == kind}
        if not mine:
            continue
        values = sorted(mine.values())
        middle = statistics.median(values)
        said = (
            words(middle)
            if len(values) == 1
            else f"median {words(middle)} ({words(values[0])} to {words(values[-1])})"
        )
        dots = tuple(
            Dot(number, round(value / top * 100, 2), words(value), runs[number - 1].verdict)
            for number, value in mine.items()
        )
        rows.append(
            SpreadRow(kind, dots, values[0] / top * 100, middle / top * 100, values[-1] / top * 100, said)
        )
    return Spread(
        name, title, tuple(rows), tuple((round(tick / top * 100, 2), _tick(name, tick)) for tick in ticks)
    )


def _tick(name: str, value: float) -> str:
    return f"{value:.0%}" if name == "availability" else f"{value:g}"
