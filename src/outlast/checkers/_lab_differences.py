"""Keeps a run from passing if its lab differs decisively from the user's files."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import Final

from outlast.checkers.base import Evidence, Finding, Verdict
from outlast.history._lab_differences import ACCEPT_OPTION, decisive_summary, described, differences_in

DIFFERENCES_CHECK: Final = "differences"


def difference_findings(cluster: Mapping[str, object]) -> list[Finding]:
    """Return a finding about the decisive differences in a cluster document, or an empty list if there are none."""
    differences = differences_in(cluster)
    if not (summary := decisive_summary(differences)):
        return []
    evidence = tuple(map(Evidence, described(differences)))
    if cluster.get("accept_differences") is True:
        return [Finding(DIFFERENCES_CHECK, Verdict.PASS, f"{summary}; you accepted that", evidence=evidence)]
    summary += f"; review the differences, and add {ACCEPT_OPTION} to get a verdict on the lab as it is"
    return [Finding(DIFFERENCES_CHECK, Verdict.UNKNOWN, summary, evidence=evidence)]


def unless_lacking(finding: Finding, cluster: Mapping[str, object], gap: object) -> Finding:
    """Turn a failure into ``unknown`` if the lab lacked something that the user's files need.

    The failure stands if the user accepted the differences, or if writes were lost under asynchronous
    replication, which can lose them in any lab.

    Args:
        gap: The run's ``LAB_GAP`` note, which names what was missing. It is falsy if nothing was.
    """
    is_inherent = finding.name == "lost_writes" and cluster.get("sync") == "off"
    if not gap or finding.verdict is not Verdict.FAIL or is_inherent or cluster.get("accept_differences"):
        return finding
    return replace(
        finding, verdict=Verdict.UNKNOWN, summary=f"{finding.summary}; the lab may be at fault ({gap})"
    )
