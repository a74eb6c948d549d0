"""Assembles the HTML page of a run. The results come first, and the evidence for them follows."""

from __future__ import annotations

import base64
import hashlib
import json
import re
import shlex
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from functools import cache
from importlib.resources import files
from pathlib import Path
from typing import Final

from jinja2 import Environment, PackageLoader, StrictUndefined
from markupsafe import Markup

from outlast._internal.base.documents import JSON
from outlast._internal.base.lab_differences import described
from outlast._internal.base.wording import joined, percent_beside, plural, seconds_beside
from outlast._internal.results.checkers.base import Evidence
from outlast._internal.results.checkers.causes.cause import Cause
from outlast._internal.results.checkers.definition import definition_of
from outlast._internal.results.history.history import History
from outlast._internal.results.history.store import RunDocument, configuration_folder
from outlast._internal.results.report.findings import CheckResult
from outlast._internal.results.report.html.axes import bytes_words
from outlast._internal.results.report.html.chart import Chart, outage_chart, part_chart
from outlast._internal.results.report.html.embedded_files import embed, observations_file, ops_file
from outlast._internal.results.report.html.figures import figures
from outlast._internal.results.report.html.losses import LossGroup, loss_rows
from outlast._internal.results.report.html.pictures import (
    BranchPicture,
    CyclePicture,
    IntervalPicture,
    branch_picture,
    cycle_picture,
    interval_picture,
    op_row,
)
from outlast._internal.results.report.html.run_view import RunView
from outlast._internal.results.report.scripts import call_lines
from outlast._internal.results.report.summary import summarize

EVIDENCE_SHOWN: Final = 5
LOSS_ROWS: Final = 100
_SUBJECTS: Final = {
    "lost_writes": "the data loss",
    "outage": "the downtime",
    "split_brain": "the split brain",
}


@dataclass(frozen=True, slots=True)
class EvidenceItem:
    """A piece of a check's evidence: a message, the operations involved as table rows, and an optional diagram."""

    message: str
    ops: tuple[dict[str, JSON], ...] = ()
    cycle: CyclePicture | None = None
    intervals: IntervalPicture | None = None


@dataclass(frozen=True, slots=True)
class CheckSection:
    """A check's result as the page shows it. ``more`` is the number of violations that are not shown."""

    name: str
    title: str
    verdict: str
    summary: str
    proofs: tuple[EvidenceItem, ...]
    more: int
    anomalies: Mapping[str, int] = field(default_factory=dict)
    explained: Mapping[str, str] = field(default_factory=dict)
    consistency: str = ""
    allowed: str = ""
    cause: Cause | None = None
    judged: bool = True


@dataclass(frozen=True, slots=True)
class LossDetail:
    """A group of lost writes, with the table rows that the page shows for it.

    Attributes:
        in_split_brain: How many of the writes were acknowledged by a primary that had already been replaced.
    """

    group: LossGroup
    rows: tuple[dict[str, JSON], ...]
    branch: BranchPicture | None
    in_split_brain: int = 0


def run_page(history: History, document: RunDocument, folder: Path) -> str:
    """Render a run's page. This takes about 3 s for a million operations.

    Args:
        folder: The directory in which the run is stored.
    """
    view = RunView(history, document, folder)
    run, data, times, moments = view.run, view.data, view.data.times, view.events
    whole = {**run.to_document(), "cluster": dict(document.cluster), "drill_document": dict(document.drill),
             "versions": dict(document.versions)}  # fmt: skip
    raws = [
        embed("run", "run.json", "the results and settings of the run", json.dumps(whole, indent=1).encode()),
        ops_file(history, times, [moment.at_s for moment in moments if moment.kind != "plain"]),
        observations_file(history),
    ]
    charts: dict[str, Chart] = {"run": view.chart("run")}
    if widest := view.longest_split:
        charts["outage"] = outage_chart(data, widest.workload, widest.start_s, widest.end_s)
    if period_s := view.loss_period_s:
        charts["losses"] = part_chart(data, "losses", *period_s, curves=False)
    late = {op for writer in data.writers for op in writer.ops}
    return render(
        "report.html.j2",
        run=run,
        document=document,
        configuration=configuration_folder(str(folder)),
        summary=summarize(run),
        log=view.logs.merge(moments),
        spots=view.spots,
        scripts=call_lines(run.scripts),
        figures=figures(run),
        story=moments,
        charts=charts,
        has_probes=times.hidden is not None and bool(times.hidden.any()),
        splits=view.splits,
        losses=[
            LossDetail(
                group,
                tuple(loss_rows(history, group, LOSS_ROWS)),
                branch_picture(history, group),
                len(late.intersection(group.ops)),
            )
            for group in data.losses
        ],
        checks=[check_section(history, check) for check in run.checks],
        raws=raws,
        settings=settings_of(document),
        started=clock_words(document.started),
    )


def check_section(history: History, check: CheckResult) -> CheckSection:
    return CheckSection(
        name=check.name,
        title=_title(check.name),
        verdict=check.verdict,
        summary=check.summary,
        proofs=tuple(_proof(history, piece) for piece in check.evidence[:EVIDENCE_SHOWN]),
        more=check.remainder(EVIDENCE_SHOWN),
        anomalies=check.anomalies,
        explained=check.explained,
        consistency=check.consistency,
        allowed=check.allowed,
        cause=check.cause,
        judged=check.judged,
    )


def _proof(history: History, evidence: Evidence) -> EvidenceItem:
    numbers = [number for number in evidence.ops if number < len(history.ops)]
    return EvidenceItem(
        evidence.message,
        tuple(op_row(history, number) for number in numbers),
        cycle_picture(evidence.details),
        interval_picture(history, evidence.details),
    )


def clock_words(stamp: str) -> str:
    """Format a timestamp from ``clock.timestamp`` for display. Any other text is returned unchanged."""
    try:
        return f"{datetime.strptime(stamp, '%Y%m%dT%H%M%SZ'):%Y-%m-%d %H:%M:%S} UTC"
    except ValueError:
        return stamp


def settings_of(document: RunDocument) -> list[tuple[str, str]]:
    """Return the non-empty settings of the run's cluster and drill as a flat list of (dotted key, value) pairs."""
    rows: list[tuple[str, str]] = []
    for root, tree in (("cluster", document.cluster), ("drill", document.drill)):
        _flatten(root, dict(tree), rows)
    return rows


def _flatten(key: str, value: JSON, rows: list[tuple[str, str]]) -> None:
    if isinstance(value, dict) and value:
        for name, inner in value.items():
            _flatten(f"{key}.{name}", inner, rows)
    elif isinstance(value, list) and any(isinstance(item, dict) for item in value):
        for place, item in enumerate(value):
            _flatten(f"{key}.{place}", item, rows)
    elif value not in (None, "", [], {}):
        text = ", ".join(map(str, value)) if isinstance(value, list) else str(value)
        rows.append((key, {"True": "on", "False": "off"}.get(text, text)))


@cache
def _environment() -> Environment:
    made = Environment(
        loader=PackageLoader("outlast._internal.results.report.html", "templates"),
        autoescape=True,
        undefined=StrictUndefined,
        trim_blocks=True,
        lstrip_blocks=True,
    )
    made.filters["bytes"] = bytes_words
    made.filters["seconds"] = lambda value, limit=None: seconds_beside(value, limit)
    made.filters["moment"] = lambda at_s: f"{round(at_s, 1) + 0.0:,.1f} s"
    made.filters["percent"] = lambda share: percent_beside(share, 0.0)
    made.filters["unbroken"] = lambda text: re.sub(r"(?<=\d) (?=m?s\b)", "\u00a0", text)
    made.filters["described"] = described
    made.filters["quoted"] = shlex.quote
    made.filters["plural"] = plural
    made.filters["subjects"] = _subjects
    made.filters["sentence"] = _sentence
    made.filters["count"] = lambda value: f"{value:,}"
    return made


def _subjects(checks: Sequence[str]) -> str:
    """Describe the subjects of some checks, for example as ``the data loss and the downtime``."""
    return joined([_SUBJECTS.get(name) or f"the check “{_title(name)}”" for name in checks])


def _title(check: str) -> str:
    return definition_of(check).title or check.replace("_", " ")


def _sentence(clause: str) -> str:
    """Return a clause as a sentence. A first word that looks like a setting or a node name is not capitalised."""
    first = clause.partition(" ")[0]
    is_word = first.isalpha() and first != "fsync"
    return f"{clause[:1].upper() if is_word else clause[:1]}{clause[1:].rstrip('.')}."


def asset(name: str) -> str:
    """Return the text of a bundled style sheet or script, for inlining."""
    return (files("outlast._internal.results.report.html") / "templates" / name).read_text(encoding="utf-8")


def render_part(template: str, **values: object) -> Markup:
    """Render a template with the values escaped, for another template to include."""
    return Markup(_environment().get_template(template).render(**values))


def render(template: str, **values: object) -> str:
    """Render a template with the values escaped. The content security policy allows only the bundled script."""
    script = asset("report.js")
    digest = base64.b64encode(hashlib.sha256(script.encode()).digest()).decode()
    return (
        _environment()
        .get_template(template)
        .render(
            **values,
            style=Markup(asset("report.css")),
            script=Markup(script),
            policy=(
                f"default-src 'none'; script-src 'sha256-{digest}'; style-src 'unsafe-inline'; img-src data:; "
                "base-uri 'none'; form-action 'none'"
            ),
        )
    )
