"""Edits for a stale or misspelt name, which an error quotes and which the user's other lines spell differently."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterator, Sequence
from difflib import SequenceMatcher
from typing import Final

from outlast._internal.places.as_written.suspects.edits import CandidateEdit, EditSource, LineEdit
from outlast._internal.places.as_written.suspects.files import FileLine, LinedFile
from outlast._internal.places.as_written.suspects.names import HostNames

_TERM: Final = re.compile(r"(?<![\w./$-])[\w/][\w./-]{2,}\w")
"""A path, or the name of a command, a unit, an interface or a role."""
_COMPLAINT: Final = re.compile(
    r"(?i)not found|no such|not exist|(?:not|unable to) (?:find|open|access|translate|resolve)|unknown"
)
"""A refused connection does not count as a complaint, because most faults cause one."""
_SIMILARITY_MIN: Final = 0.75
_WRONG_LINES_MAX: Final = 3
"""A term that more lines have is too widely used to be a slip."""


class Vocabulary:
    """The terms in the user's files, and the lines that have them."""

    def __init__(self, files: Sequence[LinedFile], names: HostNames) -> None:
        self._names = names
        self._uses: dict[str, list[tuple[LinedFile, FileLine]]] = defaultdict(list)
        for file in files:
            for line in file.lines:
                if not line.is_secret:
                    self._add_terms(file, line)

    def _add_terms(self, file: LinedFile, line: FileLine) -> None:
        text = line.text if file.is_script else line.value
        for term in set(_TERM.findall(text)):
            if not self._names.find_hosts(term):
                self._uses[term].append((file, line))

    def list_corrections(self, errors: Sequence[str]) -> Iterator[CandidateEdit]:
        """Yield an edit for each rare term that an error complains about, if the files have a similar one."""
        complaints = "\n".join(filter(_COMPLAINT.search, errors))
        for term, uses in self._uses.items():
            if not _is_quoted(term, complaints) or self._count_lines(term) > _WRONG_LINES_MAX:
                continue
            if better := self._find_similar(term):
                edits = [_substitute(file, line, term, better) for file, line in uses]
                yield CandidateEdit(edits, EditSource.NEAR_MISS)

    def _count_lines(self, term: str) -> int:
        """Count a line once, however many hosts have it."""
        return len({self._names.mask(line.text) for _file, line in self._uses[term]})

    def _find_similar(self, term: str) -> str | None:
        """Return the most similar term that is at least as common. A bare command may also match a path."""
        scores: dict[str, tuple[float, bool, int]] = {}
        for other in self._uses:
            compared = other if "/" in term else other.rpartition("bin/")[2]
            is_variant = compared.startswith(term) or term.startswith(compared)
            if is_variant or compared.count("/") != term.count("/"):
                continue
            similarity = SequenceMatcher(None, term, compared).ratio()
            if similarity >= _SIMILARITY_MIN and self._count_lines(other) >= self._count_lines(term):
                scores[other] = (similarity, "/" in other, self._count_lines(other))
        return max(scores, key=scores.__getitem__, default=None)


def _is_quoted(term: str, complaints: str) -> bool:
    """A name that is not a path needs a quote, a colon or a unit's suffix after it, to set it apart from prose."""
    if term not in complaints:
        return False
    ending = "" if "/" in term else r"""(?:["':]|\.service)"""
    return bool(re.search(_pattern_of(term) + ending, complaints))


def _pattern_of(term: str) -> str:
    return rf"(?<![\w./-]){re.escape(term)}(?![\w-])"


def _substitute(file: LinedFile, line: FileLine, wrong: str, better: str) -> LineEdit:
    corrected = re.sub(_pattern_of(wrong), better, line.raw)
    return LineEdit(file, line.index, [line], [line.rewritten(corrected)])
