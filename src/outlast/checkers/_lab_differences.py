"""Keeps a run from passing if its lab differs decisively from the user's files."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import Final

from outlast.checkers.base import Evidence, Finding, Verdict
from outlast.history._lab_differences import ACCEPT_OPTION, decisive_summary, described, differences_in

DIFFERENCES_CHECK: Final = "differences"


def difference_findings(cluster: Mapping[str, object]) -> list[Finding]:
    """Return the finding on a cluster document's decisive differences, or nothing if it has none."""
    differences = differences_in(cluster)
    if not (summary := decisive_summary(differences)):
        return []
    evidence = tuple(map(Evidence, described(differences)))
    if cluster.get("accept_differences") is True:
        return [Finding(DIFFERENCES_CHECK, Verdict.PASS, f"{summary}; you accepted that", evidence=evidence)]
    summary += f"; review the differences, and add {ACCEPT_OPTION} to get a verdict on the lab as it is"
    return [Finding(DIFFERENCES_CHECK, Verdict.UNKNOWN, summary, evidence=evidence)]


def unless_lacking(finding: Finding, cluster: Mapping[str, object], gap: object) -> Finding:
    """Return a failure as unknown if the lab lacked something that the files need. gap: see ``LAB_GAP``."""
    is_inherent = finding.name == "lost_writes" and cluster.get("sync") == "off"
    if not gap or finding.verdict is not Verdict.FAIL or is_inherent or cluster.get("accept_differences"):
        return finding
    return replace(
        finding, verdict=Verdict.UNKNOWN, summary=f"{finding.summary}; the lab may be at fault ({gap})"
    )
