"""Builds an imported cluster file's ``differences``: the ways in which its lab differs from the user's files.

The importers' notes and warnings yield differences. So does each important setting that the importers could not
determine.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Final

from outlast._internal.base.config.importers.base import Action, At, shown
from outlast._internal.base.lab_differences import ENTIRE_FILE, LabDifference, ReplacedPart
from outlast._internal.base.wording import plural
from outlast._internal.translate.draft import Draft
from outlast._internal.translate.evidence import Basis, Fact, ImportedFact

_ALIKE_MAX: Final = 30
"""At most this many differences are listed for the same file and reason. A Helm chart's values can cause hundreds."""
_DECISIVE_FACTS: Final = {
    Fact.MANAGER: "the cluster manager is",
    Fact.SYNC: "the synchronous mode is",
    Fact.TIMING: "the failover timeouts are",
}


def differences_of(draft: Draft, facts: Sequence[ImportedFact], anywhere: At) -> tuple[LabDifference, ...]:
    """Return how the lab differs from the user's files. Differences that can affect a failover come first.

    Harmless differences are deduplicated across files.
    """
    unique: dict[object, LabDifference] = {}
    for difference in (
        *draft.differences,
        *_unmanaged_directories(draft),
        *_unknown(facts, anywhere),
        *_noted(draft, anywhere),
    ):
        unique.setdefault(
            difference if difference.decisive else (difference.yours, difference.lab), difference
        )
    return tuple(sorted(_folded(list(unique.values())), key=lambda difference: not difference.decisive))


def _unmanaged_directories(draft: Draft) -> Iterator[LabDifference]:
    managed = draft.data_directories.get("manager")
    for directory, at in draft.data_directories.get("server", {}).items():
        if managed and directory not in managed:
            yours = f"data_directory differs from that in {next(iter(managed.values())).file}"
            yield LabDifference(file=at.file, line=at.line, yours=yours, lab="in the lab, they are the same")


def _unknown(facts: Sequence[ImportedFact], anywhere: At) -> Iterator[LabDifference]:
    for fact in facts:
        if fact.evidence.basis is Basis.UNKNOWN and fact.name in _DECISIVE_FACTS:
            at, yours = (
                fact.evidence.at or anywhere,
                f"{_DECISIVE_FACTS[fact.name]} unknown ({fact.evidence.reason})",
            )
            part: ReplacedPart = "replication" if fact.name is Fact.SYNC else "failover"
            yield LabDifference(
                file=at.file, line=at.line, yours=yours, lab=f"the lab uses {fact.value}", replaces=part
            )


def _noted(draft: Draft, anywhere: At) -> Iterator[LabDifference]:
    """Convert the importers' warnings and notes into differences between the lab and the user's files.

    There is one for each warning that is not harmless, and one for each other line that the import changed or
    omitted. A difference's ``yours`` names the setting but not its value, which may be a secret.
    """
    warnings = [
        (warning.at or anywhere, warning.text, True, warning.replaces)
        for warning in draft.warnings
        if not warning.harmless
    ]
    warned = {at for at, *_ in warnings if at.line}
    notes = [
        (note.at, note.words, not note.harmless, note.replaces)
        for note in draft.notes
        if note.action is not Action.TAKEN and note.at not in warned
    ]
    for at, text, decisive, part in (*warnings, *notes):
        key = at.key if at.key.replace(".", "").replace("-", "").isidentifier() else shown(at.key)
        yield LabDifference(
            file=at.file, line=at.line, yours=key or ENTIRE_FILE, lab=text, decisive=decisive, replaces=part
        )


def _folded(differences: Sequence[LabDifference]) -> Iterator[LabDifference]:
    totals = Counter((difference.file, difference.lab, difference.decisive) for difference in differences)
    seen: Counter[tuple[str, str, bool]] = Counter()
    for difference in differences:
        kind = difference.file, difference.lab, difference.decisive
        seen[kind] += 1
        if seen[kind] == _ALIKE_MAX < totals[kind]:
            yield replace(
                difference,
                yours=f"{difference.yours} and {plural(totals[kind] - _ALIKE_MAX, 'more setting')}",
            )
        elif seen[kind] <= _ALIKE_MAX:
            yield difference
