"""``outlast drill alerts``: tests that each alert fires on its cause and at no other time, and measures its delay."""

from __future__ import annotations

from typing import TYPE_CHECKING

from outlast._internal.frontends.cli.console import OUT, table
from outlast._internal.frontends.cli.output import say
from outlast._internal.monitoring.alerts.drill import AlertReport, check_watched, run_alert_drill
from outlast._internal.results.report.literal import literal_text

if TYPE_CHECKING:
    from outlast._internal.base.config import ClusterSpec
    from outlast._internal.drill.run.request import RunRequest
    from outlast._internal.monitoring.rule_file import RuleFile


async def drill_alerts(spec: ClusterSpec, request: RunRequest, rules: RuleFile | None) -> AlertReport:
    """Run the alerts drill on a running lab that has monitoring, or on a new one.

    This raises the same errors as ``run_alert_drill``.

    Args:
        rules: The user's rule file, or None to test only the built-in alerts.
    """
    async with request.cluster(spec, "alerts") as cluster:
        check_watched(cluster)
        throwaway = request.lab is None and not request.keep
        return await run_alert_drill(cluster, request, throwaway=throwaway, rules=rules)


def print_alerts(report: AlertReport) -> None:
    """Print the result for each alert."""
    say(
        f"{report.verdict.upper()}  alerts on {report.system} (profile {report.profile}, {report.duration_s:.0f} s)"
    )
    if report.rules_file is not None:
        _print_own(report)
        say("Outlast's built-in alerts, for comparison (they do not affect the verdict):")
    shown = table("alert", "fired", "delay", "false alarms", "cause")
    for row in report.rows:
        fired = "skipped" if row.skipped else "yes" if row.fired else "NO"
        delay = "" if row.delay_s is None else f"{row.delay_s:.1f} s"
        shown.add_row(row.alert, fired, delay, str(row.false_alarms), literal_text(row.skipped or row.cause))
    OUT.print(shown)
    for event, episode in report.false_alarms:
        say(f"False alarm: {event.name} fired while {episode.cause}")
    say(f"Watched a healthy cluster for false alarms for {report.quiet_s:.0f} s.")


def _print_own(report: AlertReport) -> None:
    """Print the result for each rule in the user's file, including why a rule can never fire."""
    shown = table("rule", "result", "why")
    for row in report.own:
        lacks = [f"{lack.series}: {lack.words}" for lack in row.lacks]
        causes = [f"{cause}: after {delay_s:.1f} s" for cause, delay_s in row.fired]
        why = {
            "cannot-fire": "; ".join(lacks),
            "false-alarm": f"false alarms on a healthy cluster: {row.false_alarms}",
            "fired": "; ".join(causes),
            "not-fired": "no fault in this drill triggers the alert",
            "constant": "the expression queries no time series",
            "recorded": "a recording rule",
        }[row.state]
        if row.rule.drilled_for_s < row.rule.for_s:
            why += f" (for: {row.rule.for_s:g}s, shortened to {row.rule.drilled_for_s:g}s in this drill)"
        labels = {"cannot-fire": "CAN NEVER FIRE", "false-alarm": "FALSE ALARM"}
        shown.add_row(literal_text(row.rule.name), labels.get(row.state, row.state), literal_text(why))
    OUT.print(shown)
