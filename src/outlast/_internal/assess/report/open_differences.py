"""Names the one or two differences that keep an assessment from a verdict, and what each of them could hide."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import PurePath
from typing import Final

from outlast._internal.base.lab_differences import ENTIRE_FILE, MISSING, LabDifference, unaccepted
from outlast._internal.deployment.hosts import START_RACE
from outlast._internal.results.history.assessment import Assessment

NAMED_MAX: Final = 2
_BY_REPLACED_PART: Final = {
    "routing": "clients that do not reach the new primary",
    "failover": "a failover that is slower on your hosts, or never happens",
    "replication": "commits that are lost, or that wait for a standby",
}


def list_open(assessment: Assessment) -> list[LabDifference]:
    """Return the decisive differences that the user has not accepted, with the likeliest to matter first.

    Those that a run met come first, and then those that replace a part of the cluster.
    """
    if assessment.differences_accepted:
        return []
    met = assessment.met_differences
    still_open = unaccepted(assessment.differences, assessment.accepted)
    still_open.sort(key=lambda own: own.replaces is None)
    return sorted(still_open, key=lambda own: met.index(own.name) if own.name in met else len(met))


def list_named(assessment: Assessment) -> list[LabDifference]:
    """Return the open differences that the summary of a measured assessment without a verdict names."""
    if assessment.verdict != "unknown" or not assessment.tested:
        return []
    by_name: dict[str, LabDifference] = {}
    for difference in list_open(assessment):
        if difference.name not in by_name or (difference.line and not by_name[difference.name].line):
            by_name[difference.name] = difference
    met = [difference for name, difference in by_name.items() if name in assessment.met_differences]
    return (met or list(by_name.values()))[:NAMED_MAX]


def describe_change(difference: LabDifference) -> str:
    """Return what the files have, and what the lab does instead."""
    lab = difference.lab.rstrip(".")
    return lab if difference.yours == ENTIRE_FILE else f"{difference.yours}: {lab}"


def could_hide(difference: LabDifference) -> str:
    """Return what may go wrong on the user's hosts, and cannot in a lab with this difference."""
    file = PurePath(difference.file)
    if difference.replaces:
        return _BY_REPLACED_PART[difference.replaces]
    if difference.yours == START_RACE:
        return "a first start that fails under Docker"
    if difference.is_guess:
        return "a failure on hosts that lack what the lab supplied"
    if difference.yours.endswith(MISSING):
        return "whatever that does to a failover on your hosts, where it may hang or fail"
    if file.suffix == ".service" or file.parent.suffix == ".d":
        return "a service that does not start, work or restart on your hosts as it did here"
    return "a slower failover on your hosts, lost commits, or clients that miss the new primary"


def describe_named(difference: LabDifference) -> str:
    """Return two sentences on a difference, with its line."""
    return f"{difference.place}: {describe_change(difference)}. That difference could hide {could_hide(difference)}."


def describe_all_named(differences: Sequence[LabDifference]) -> list[str]:
    """Return ``describe_named`` for each difference, but say only once what several of them could hide."""
    if len(differences) < 2 or len(set(map(could_hide, differences))) > 1:
        return list(map(describe_named, differences))
    changes = [f"{difference.place}: {describe_change(difference)}." for difference in differences]
    return [*changes, f"Each could hide {could_hide(differences[0])}."]
