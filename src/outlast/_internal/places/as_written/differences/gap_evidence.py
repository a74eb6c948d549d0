"""Finds the gaps of a lab that a run has met, and the paths that they lie on. Only those can excuse a failure.

A script that never ran, a missing hook that no program tried, or an absent host that nothing asked for, has changed
nothing. A job that does not run leaves no trace, so its commands decide which paths it lies on.
"""

from __future__ import annotations

import json
import re
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path, PurePosixPath
from typing import Final, get_args

from outlast._internal.base.documents import JSON, Documented
from outlast._internal.base.lab_differences import MISSING, SKIPPED_JOB, FailurePath, LabDifference
from outlast._internal.deployment.commands import command_lines
from outlast._internal.deployment.hosts import Stack, StackHost, WatchedGap
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.model.host_names import HOSTS_FILE
from outlast._internal.places.as_written.differences.lone_gaps import NO_ANSWER
from outlast._internal.places.as_written.differences.side_services import (
    ROUTING_PROGRAMS,
    paths_of_job,
)
from outlast._internal.results.history.scripts import TracedCall

ALL_PATHS: Final[tuple[FailurePath, ...]] = get_args(FailurePath)
_OF_SERVERS: Final[tuple[FailurePath, ...]] = ("failover", "fencing", "rejoin")
_FILE: Final = "gaps.json"
_WATCHED_FILE: Final = "watched-gaps.json"
_PROXIES: Final = frozenset(ROUTING_PROGRAMS) - {"pgpool"}
"""The programs that only route clients. Pgpool-II also promotes."""
_SETS_UP_SERVERS: Final = "set up the servers"
"""The end of ``LabDifference.yours`` for the steps that build the cluster, which the lab replaces with its own."""
_NOT_SET_UP: Final = re.compile(
    r"(?i)command not found|: not found|no such file|does not exist|permission denied|authentication failed"
    r"|no password supplied|no pg_hba\.conf entry|host key verification"
)
"""Matches the complaints about a program, a file, a role or a right that a step of the setup may have supplied."""


@dataclass(frozen=True, slots=True)
class LabGap(Documented):
    """Something that the lab lacks, with the trace that it leaves in a run.

    Attributes:
        paths: The paths that it lies on in every run.
        scripts: Where the hosts have the traced script that needs it, if one does.
        hook: The name of the missing program, if a setting calls it. Whatever tries to run it logs that name.
        host: The address of the absent host, or else its name, if the gap is one.
        is_of_proxy: Whether only a proxy needs that host.
        is_setup: Whether the gap is in how the servers were set up. A cluster that has started is past it, unless a
            program misses something later.
    """

    difference: LabDifference
    paths: tuple[FailurePath, ...] = ()
    scripts: tuple[str, ...] = ()
    hook: str = ""
    host: str = ""
    is_setup: bool = False
    is_of_proxy: bool = False

    def paths_met(
        self, calls: Sequence[TracedCall], logs: Mapping[str, str], asked: Collection[str] = ()
    ) -> Collection[FailurePath]:
        """Return the paths on which a run has met the gap.

        Args:
            logs: The text of all hosts' logs, by program.
            asked: The absent hosts that were asked for.
        """
        if self.scripts:
            return ALL_PATHS if any(call.path in self.scripts for call in calls) else ()
        if self.hook and any(self.hook in text for text in logs.values()):
            return ALL_PATHS
        paths = set(self.paths)
        if self.host in asked and not self.is_of_proxy:
            paths.update(_OF_SERVERS)
        for program, text in logs.items():
            if self.is_setup and _NOT_SET_UP.search(text):
                paths.update(("routing",) if program in _PROXIES else _OF_SERVERS)
        return paths


def run_note(met: Iterable[tuple[LabDifference, Collection[FailurePath]]]) -> JSON:
    """Return a run's note ``LAB_GAP`` for some gaps, each with the paths on which the run met it."""
    by_path: dict[str, JSON] = {}
    for difference, paths in met:
        if set(paths) == set(ALL_PATHS):
            return note_of(difference)
        for path in sorted(paths):
            by_path.setdefault(path, note_of(difference))
    return by_path or ""


def note_of(difference: LabDifference) -> str:
    """Return a gap as a run's note ``LAB_GAP`` has it."""
    return f"{Path(difference.place).name}: {difference.yours}"


def gaps_of(stack: Stack, traced: Mapping[str, Collection[str]]) -> list[LabGap]:
    """Return the gaps of a lab whose hosts trace the scripts at the paths `traced`, by host."""
    return [_gap_of(stack, difference, traced) for difference in stack.gaps]


def gaps_on(stack: Stack, *paths: FailurePath) -> list[LabDifference]:
    """Return the gaps that may lie on all of `paths`, as far as that is known before a run."""
    return [gap.difference for gap in gaps_of(stack, {}) if gap.hook or set(paths) <= set(gap.paths)]


def _gap_of(stack: Stack, difference: LabDifference, traced: Mapping[str, Collection[str]]) -> LabGap:
    if difference.yours.endswith(_SETS_UP_SERVERS):
        return LabGap(difference, is_setup=True)
    copies = _copies_of(stack, difference.file)
    absent = stack.address_of(difference.yours.rpartition(" ")[2]) if difference.lab == NO_ANSWER else ""
    if not copies:
        return LabGap(difference, () if absent else ALL_PATHS, host=absent)
    if all(path in traced.get(host.name, ()) for host, path in copies):
        return LabGap(difference, scripts=tuple(path for _, path in copies))
    host, path = copies[0]
    if difference.yours == SKIPPED_JOB:
        return LabGap(difference, paths_of_job(host, path))
    if _is_missing_hook(difference, host.text(path)):
        return LabGap(difference, hook=PurePosixPath(difference.yours.removesuffix(MISSING)).name)
    kinds = {own.kind for own in Deployment.of(stack).program_files if own.file.origin == difference.file}
    if not absent:
        return LabGap(difference, ("routing",) if kinds and kinds <= _PROXIES else ALL_PATHS)
    # A proxy may have a server that it never asks for, because it starts with the server marked as down.
    is_read_by_proxy = path == HOSTS_FILE or not kinds.isdisjoint(ROUTING_PROGRAMS)
    is_of_proxy = bool(kinds) and kinds <= _PROXIES
    return LabGap(difference, ("routing",) if is_read_by_proxy else (), host=absent, is_of_proxy=is_of_proxy)


def _copies_of(stack: Stack, file: str) -> list[tuple[StackHost, str]]:
    """Return each host that has one of the user's files, with its path there."""
    return [(host, path) for host in stack.hosts for path in host.files if host.origin_of(path) == file]


def _is_missing_hook(difference: LabDifference, text: str) -> bool:
    hooks = {command.line for command in command_lines(text) if command.setting}
    return difference.yours.endswith(MISSING) and difference.line in hooks


def save(folder: Path, gaps: Collection[LabGap], watched: Collection[WatchedGap]) -> None:
    (folder / _FILE).write_text(json.dumps([gap.to_document() for gap in gaps]))
    (folder / _WATCHED_FILE).write_text(json.dumps([gap.to_document() for gap in watched]))


def load(folder: Path) -> list[LabGap]:
    return list(map(LabGap.from_document, _documents(folder / _FILE)))


def load_watched(folder: Path) -> list[WatchedGap]:
    return list(map(WatchedGap.from_document, _documents(folder / _WATCHED_FILE)))


def _documents(path: Path) -> list[dict[str, JSON]]:
    return (
        json.loads(path.read_text()) if path.exists() else []
    )  # an earlier release may have started the lab
