"""Judges the recovery time after healing, for failures whose faults are healed at fixed times.

The drill's own outage limit includes the whole time from the first fault to the last healing. The outage may begin
later, for example if only the second of two faults takes the primary down. The unused part of the limit could then hide
a slow recovery.
"""

from __future__ import annotations

from outlast._internal.assess.experiment import Experiment
from outlast._internal.assess.timeline import Document


def recovery_s(report: Document, experiment: Experiment) -> float | None:
    """Return how many seconds the run's longest outage continued after the faults were healed.

    Return None if the report has no outage or no healed fault. Also return None if the outage must be judged by its
    full length: the experiment has no limit for the time after healing, or the outage exceeds the failure's own
    ``outage_s`` limit.
    """
    gap = _longest_gap(report)
    if experiment.after_healing_s is None or gap is None:
        return None
    stated_s = experiment.failure.drill.checks.get("outage_s")
    if stated_s and gap["until_s"] - gap["from_s"] > stated_s:
        return None  # the failure's own limit is for the whole outage
    healings_s = [
        fault["healed_s"]
        for fault in report["faults"]
        if fault["healed_s"] is not None and fault["at_s"] < gap["until_s"]
    ]
    if not healings_s:
        return None
    return float(round(max(0.0, gap["until_s"] - max(gap["from_s"], *healings_s)), 6))


def is_late(report: Document, experiment: Experiment) -> bool:
    """Return whether the recovery after the healing took longer than its limit."""
    taken_s, limit_s = recovery_s(report, experiment), experiment.after_healing_s
    return taken_s is not None and limit_s is not None and taken_s > limit_s


def rejudged(check: Document, report: Document, experiment: Experiment) -> Document:
    """Change a passed ``outage`` check to ``fail`` if the recovery after healing was too slow.

    On an overloaded machine, the verdict becomes ``invalid`` instead. Any other check is returned unchanged.
    """
    if check["name"] != "outage" or check["verdict"] != "pass" or not is_late(report, experiment):
        return check
    if overload := (report.get("lateness") or {}).get("too_busy"):
        return {**check, "verdict": "invalid", "summary": f"{overload}: {check['summary']}"}
    return {**check, "verdict": "fail"}


def _longest_gap(report: Document) -> Document | None:
    for check in report["checks"]:
        if check["name"] == "outage" and check["evidence"]:
            details: Document = check["evidence"][0]["details"]
            return details if "from_s" in details else None
    return None
