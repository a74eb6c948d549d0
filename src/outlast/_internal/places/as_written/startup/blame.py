"""Decides whether a failed start is a gap in the lab or a mistake in the user's files."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass, replace
from enum import StrEnum
from pathlib import PurePosixPath
from typing import Final

from outlast._internal.base.errors import ClusterError, RejectedFilesError
from outlast._internal.base.lab_differences import MISSING, LabDifference, described
from outlast._internal.deployment.hosts import Stack
from outlast._internal.deployment.loose.containers import BUILD_STEPS
from outlast._internal.deployment.services import SERVERS, services_of
from outlast._internal.places.as_written.startup.start_logs import is_file_at_fault, is_lab_at_fault

_REJECTS_FILE: Final = re.compile(r"(?m)(?: rejects| failed on \S+ with) \S+:$")
"""Matches the line that introduces a program's objection to its own file."""
_SUPERVISION: Final = re.compile(r"(?:(?:Send|Kill|Timeout|Restart|Watchdog|OOM)\w*(?:=\S*)?[, ]*)+")
"""Matches the directives of a unit that only decide how its program ends, and so cannot change what it reads."""


class StartCause(StrEnum):
    """Whose fault a failed start is. Each value is a hint for the user."""

    FILES = "this is a mistake in your files: correct what the program reports"
    LAB = "the lab lacks what the program reports. If your hosts have it, this is a gap in Outlast, not in your files"
    UNCLEAR = "Outlast cannot tell whether the lab or your files are at fault"


@dataclass(frozen=True, slots=True)
class StartBlame:
    """The cause of a failed start, with the lab's differences that may have led to it."""

    cause: StartCause
    suspects: Sequence[LabDifference]

    def hints(self) -> list[str]:
        """Return the lines that tell the user."""
        hints = [str(self.cause)]
        if self.suspects:
            lines = ["the cause may be a difference from your files:", *described(self.suspects)]
            hints.append("\n  - ".join(lines))
        if any(difference.yours == BUILD_STEPS for difference in self.suspects):
            hints.append("outlast assess --compose runs your own images instead")
        return hints


def blame_start(error: ClusterError, stack: Stack, differences: Sequence[LabDifference]) -> StartBlame:
    """Return the cause of an error whose message quotes the failing program.

    The user's files are at fault only if a program's own words blame them, and no difference can explain that. A
    refused login is not enough, because the lab may have guessed the role or the client's address.
    """
    suspects = [difference for difference in differences if difference.decisive]
    if not is_file_at_fault(error.message):
        suspects += [replace(own, decisive=True) for own in differences if own.yours == BUILD_STEPS]
    if not isinstance(error, RejectedFilesError):
        return StartBlame(StartCause.UNCLEAR, suspects)
    is_rejection = is_file_at_fault(error.message) and bool(_REJECTS_FILE.search(error.message))
    bystanders = _files_of_bystanders(stack, error.message, () if is_rejection else SERVERS)
    suspects = [difference for difference in suspects if difference.file not in bystanders]
    if is_rejection:
        suspects = [own for own in suspects if not _is_about_other_file(own, stack, error.message)]
        suspects = [own for own in suspects if not _SUPERVISION.fullmatch(own.yours)]
    if is_lab_at_fault(error.message):
        return StartBlame(StartCause.LAB, suspects)
    is_certain = is_file_at_fault(error.message) and not suspects
    return StartBlame(StartCause.FILES if is_certain else StartCause.UNCLEAR, suspects)


def _is_about_other_file(difference: LabDifference, stack: Stack, message: str) -> bool:
    """Return whether a difference names files on the hosts, and a message mentions none of them."""
    if difference.yours.endswith(MISSING):
        return False  # a missing script may have written the rejected file
    known = {PurePosixPath(path).name for host in stack.hosts for path in host.files}
    words = [word for word in difference.yours.split() if word.startswith("/") or word in known]
    names = [PurePosixPath(word).name for word in words]
    # A name without a dot may be a directory that holds the rejected file, or an ordinary word.
    return bool(names) and all("." in name and name not in message for name in names)


def _files_of_bystanders(stack: Stack, message: str, needed: Sequence[str]) -> set[str]:
    """Return the units and main files that belong only to programs which a message does not mention.

    The programs in `needed` are never bystanders, because the failed program depends on them.
    """
    involved: set[str] = set()
    others: set[str] = set()
    for host in stack.hosts:
        for service in services_of(host):
            names = "|".join(map(re.escape, filter(None, (service.program, service.unit.name))))
            is_involved = service.program in ("", *needed) or re.search(names, message, re.IGNORECASE)
            files = involved if is_involved else others
            files.update(map(host.origin_of, (service.config, *service.unit.paths)))
    return others - involved
