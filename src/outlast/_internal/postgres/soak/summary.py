"""The output at the end of a soak: the final comparison, the result of each criterion, and the summary report."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime
from typing import Final

from outlast._internal.base.config.cluster import NodeSpec
from outlast._internal.base.documents import JSON
from outlast._internal.base.lab_differences import described
from outlast._internal.drill.run.conclude import RunResult
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.postgres.soak.cost import CostFigures
from outlast._internal.postgres.soak.figures import SoakFigures
from outlast._internal.postgres.soak.log_files import RULE, TITLE, SoakLogs
from outlast._internal.postgres.workloads.soak_writer import TABLE
from outlast._internal.results.checkers.base import Verdict
from outlast._internal.results.report.findings import CheckResult
from outlast._internal.results.report.postgresql_version import version_lines
from outlast._internal.results.report.run_report import lateness_words

WIDTH: Final = 60


def close(diary: SoakLogs, outcome: RunResult, cluster: Cluster, measured: SoakFigures) -> None:
    """Log the soak's result, and write the summary report."""
    say = diary.line
    say(RULE)
    ended = measured.ended or ""
    passed = outcome.verdict is Verdict.PASS
    said = "Test Failed" if outcome.verdict is Verdict.FAIL else f"Test {outcome.verdict.value.capitalize()}"
    say("Test Completed Successfully!" if passed else f"{said}{': ' + ended if ended else ''}")
    say(RULE)
    final = _final_lines(diary, outcome, cluster)
    criteria = criterion_lines(outcome.report().checks)
    for line, good in criteria:
        say(line, "SUCCESS" if good else "WARNING")
    figures = figure_lines(measured)
    if (late := outcome.report().lateness) is not None:
        figures.append(f"Wanted: {late['wanted']}, {lateness_words(late)}")
    for line in figures:
        say(line, "REPORT")
    verdict = f"Verdict: {outcome.verdict.value.upper()}" + (f" ({ended})" if ended else "")
    say(verdict, "SUCCESS" if passed else "WARNING")
    postgresql = outcome.report().postgresql
    versions = version_lines([(postgresql.ran, postgresql.warning)])
    versions += tuple(f"Differs from your files: {line}" for line in described(cluster.spec.differences))
    for line in versions:
        say(line, "WARNING" if line == postgresql.warning else "REPORT")
    times = measured.times
    led = (measured.first_primary, measured.last_primary)
    nodes = [
        f"- {node.name} ({_port(cluster, node.name)}): {role_words(node, *led)}"
        for node in cluster.spec.nodes
    ]
    diary.summary(
        [
            f"{TITLE} - Soak Test Summary",
            "=" * WIDTH,
            f"Test Date: {datetime.now():%Y-%m-%d %H:%M:%S}",
            verdict,
            *versions,
            "",
            "Node Configuration:",
            *nodes,
            "",
            "Test Configuration:",
            f"- System: {outcome.document.system}, profile {outcome.document.profile}, sync {cluster.spec.sync}",
            f"- Duration: {_shown(times.duration_s)} seconds",
            f"- Failover Interval: {_shown(times.failover_interval_s)} seconds",
            f"- Validation Interval: {_shown(times.validation_interval_s)} seconds",
            f"- Repeat: {outcome.document.replay}",
            f"- Store: {outcome.folder.name}",
            "",
            "Criteria:",
            *(line for line, _ in criteria),
            "",
            "Final Comparison:",
            *final,
            "",
            "Figures:",
            *figures,
            "",
            "Test Results:",
            *diary.written("results"),
            "",
            "Failover Events:",
            *diary.written("failovers"),
        ]
    )


def role_words(node: NodeSpec, first: str, last: str | None) -> str:
    """Describe a node's role at the end of the run, and also at the start if it was different.

    Args:
        first: The primary at the start.
        last: The primary at the end, or None if none was observed.
    """
    follows = "Read-Only" if node.role == "read-only" else "Standby"
    began, ended = ("Primary" if node.name == leader else follows for leader in (first, last))
    return ended if began == ended else f"{ended} ({began} at the start)"


def _final_lines(diary: SoakLogs, outcome: RunResult, cluster: Cluster) -> list[str]:
    """Log and return each node's row count in the final read, and whether the nodes are consistent."""
    diary.line("FINAL VALIDATION", "REPORT")
    final = outcome.history.final
    held = {content.node: content for content in final.contents} if final is not None else {}
    lines, counts = [], []
    for node in cluster.spec.nodes:
        count = str(held[node.name].row_counts.get(TABLE, 0)) if node.name in held else "ERROR"
        counts.append(count)
        lines.append(f"Final Row Count on {node.name} : {count}")
        diary.line(lines[-1], "REPORT")
    hashes = {content.table_hashes.get(TABLE) for content in held.values()}
    if len(set(counts)) == 1 and len(hashes) == 1 and "ERROR" not in counts:
        said, level = [f"✓ All nodes consistent: All have {counts[0]} rows"], "SUCCESS"
    elif len(set(counts)) == 1 and "ERROR" not in counts:
        said, level = ["⚠ Inconsistency detected: Row counts are equal, contents are not!"], "WARNING"
    else:
        said, level = (
            ["⚠ Inconsistency detected: Row counts vary!", f"Counts: {', '.join(counts)}"],
            "WARNING",
        )
    for line in said:
        diary.line(line, level)
    return lines + said


def criterion_lines(checks: Sequence[CheckResult]) -> list[tuple[str, bool]]:
    """Return a line for each criterion, with its value, limit and margin, and whether the criterion passed."""
    lines = []
    for check in checks:
        good = check.verdict is Verdict.PASS
        figure = ""
        if check.limit is not None:
            figure = f" [value {_shown(check.value)}, limit {_shown(check.limit)}"
            figure += f", margin {_shown(check.margin)}]" if check.margin is not None else "]"
        lines.append((f"{check.verdict.value.upper()} {check.name}: {check.summary}{figure}", good))
    return lines


def figure_lines(measured: SoakFigures) -> list[str]:
    """Format the measurements that do not decide the verdict: downtime, catch-up, latency, reads and resource use."""
    lines = [
        f"Failover at {failover.at_s} s, {failover.source} to {failover.to}: "
        f"led after {_seconds(failover.promoted_s)}, outage {_seconds(failover.outage_s)}, "
        f"caught up after {_seconds(failover.catch_up_s)}"
        + (
            f", new connections down for {_seconds(failover.connect_outage_s)}"
            if failover.connect_outage_s
            else ""
        )
        for failover in measured.failovers
    ]
    for which, latency in (("without", measured.without_reads), ("with", measured.with_reads)):
        figures = (
            f"p50 {_shown(latency.p50_ms)} ms, p99 {_shown(latency.p99_ms)} ms ({latency.samples} inserts)"
        )
        lines.append(
            f"Writer {which} read load: {figures if latency.samples else 'no insert outside failovers'}"
        )
    lines += [f"Reads on {node}: {count}" for node, count in measured.reads.items()]
    return lines + _cost_lines(measured.cost)


def _cost_lines(cost: CostFigures) -> list[str]:
    lines = [f"Writer and readers: {_percent(cost.cpu_share)} of a core"]
    for name, label in (("writer", "Writer"), ("readers", "Readers"), ("tool", "This program")):
        memory = cost.memory[name]
        slope = memory.slope_mib_per_h
        grows = "" if slope is None else f", growing by {_shown(slope)} MiB an hour"
        lines.append(
            f"{label}: {_percent(cost.shares[name])} of a core, {_shown(memory.last_mib)} MiB{grows}"
            if memory.last_mib is not None
            else f"{label}: not seen"
        )
    return lines


def _seconds(value: float | None) -> str:
    return "not seen" if value is None else f"{_shown(value)} s"


def _percent(share: float | None) -> str:
    return "none seen" if share is None else f"{100 * share:.1f} %"


def _port(cluster: Cluster, node: str) -> str:
    published = cluster.lab.published.get(node)
    return "not published" if published is None else str(published.port)


def _shown(value: JSON) -> str:
    if value is None:
        return "none"
    return f"{value:.3f}".rstrip("0").rstrip(".") if isinstance(value, float) else str(value)
