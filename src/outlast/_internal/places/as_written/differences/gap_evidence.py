"""Finds the gaps of a lab that a run has met, and the paths that they lie on. Only those can excuse a failure.

A script that never ran, a missing hook that no program tried, or an absent host that no program missed, has changed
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
from outlast._internal.base.lab_differences import MISSING, FailurePath, LabDifference
from outlast._internal.deployment.commands import command_lines
from outlast._internal.deployment.hosts import Stack, StackHost
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.model.host_names import HOSTS_FILE
from outlast._internal.places.as_written.differences.lone_gaps import NO_ANSWER
from outlast._internal.places.as_written.differences.side_services import (
    ROUTING_PROGRAMS,
    SKIPPED_JOB,
    paths_of_job,
)
from outlast._internal.places.as_written.guest.script_watch import SLOW_S
from outlast._internal.results.history.scripts import TracedCall

ALL_PATHS: Final[tuple[FailurePath, ...]] = get_args(FailurePath)
_FILE: Final = "gaps.json"
_PROXIES: Final = frozenset(ROUTING_PROGRAMS) - {"pgpool"}
"""The programs that only route clients. Pgpool-II also promotes."""
_COMPLAINT: Final = re.compile(
    r"(?i)fail|error|warn|fatal|cannot|could not|unable|refused|timed? ?out|unreachable|no route|not known"
)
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
        host: The name or address of the absent host, if the gap is one.
        is_setup: Whether the gap is in how the servers were set up. A cluster that has started is past it, unless a
            program misses something later.
    """

    difference: LabDifference
    paths: tuple[FailurePath, ...] = ()
    scripts: tuple[str, ...] = ()
    hook: str = ""
    host: str = ""
    is_setup: bool = False

    def paths_met(self, calls: Sequence[TracedCall], logs: Mapping[str, str]) -> Collection[FailurePath]:
        """Return the paths on which a run has met the gap. `logs` has the text of all hosts, by program."""
        if self.scripts:
            return self._paths_of_script([call for call in calls if call.path in self.scripts])
        if self.hook and any(self.hook in text for text in logs.values()):
            return ALL_PATHS
        paths = set(self.paths)
        for program, text in logs.items():
            is_missed = self.is_setup and _NOT_SET_UP.search(text)
            if is_missed or (self.host and self._complains_of_host(text)):
                paths.update(("routing",) if program in _PROXIES else ("failover", "fencing", "rejoin"))
        return paths

    def _paths_of_script(self, calls: Sequence[TracedCall]) -> Collection[FailurePath]:
        if not self.host:
            return ALL_PATHS if calls else ()
        troubled = [call for call in calls if call.steps]
        for call in troubled:
            if call.exit_code != 0 or any(step.duration_s >= SLOW_S for step in call.steps):
                return ALL_PATHS
        # A script that ignored an error held up nothing. But it may have failed to move an address or to fence a host.
        return ("routing", "fencing") if troubled else ()

    def _complains_of_host(self, log: str) -> bool:
        name = re.compile(rf"(?<![\w.-]){re.escape(self.host)}(?![\w-]|\.\w)")
        return any(name.search(line) and _COMPLAINT.search(line) for line in log.splitlines())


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
    absent = difference.yours.rpartition(" ")[2] if difference.lab == NO_ANSWER else ""
    if not copies:
        return LabGap(difference, () if absent else ALL_PATHS, host=absent)
    if all(path in traced.get(host.name, ()) for host, path in copies):
        return LabGap(difference, scripts=tuple(path for _, path in copies), host=absent)
    host, path = copies[0]
    if difference.yours == SKIPPED_JOB:
        return LabGap(difference, paths_of_job(host, path))
    if _is_missing_hook(difference, host.text(path)):
        return LabGap(difference, hook=PurePosixPath(difference.yours.removesuffix(MISSING)).name)
    kinds = {own.kind for own in Deployment.of(stack).program_files if own.file.origin == difference.file}
    if not absent:
        return LabGap(difference, ("routing",) if kinds and kinds <= _PROXIES else ALL_PATHS)
    # A proxy need not log the address of a server that it cannot reach.
    is_read_by_proxy = path == HOSTS_FILE or not kinds.isdisjoint(ROUTING_PROGRAMS)
    return LabGap(difference, ("routing",) if is_read_by_proxy else (), host=absent)


def _copies_of(stack: Stack, file: str) -> list[tuple[StackHost, str]]:
    """Return each host that has one of the user's files, with its path there."""
    return [(host, path) for host in stack.hosts for path in host.files if host.origin_of(path) == file]


def _is_missing_hook(difference: LabDifference, text: str) -> bool:
    hooks = {command.line for command in command_lines(text) if command.setting}
    return difference.yours.endswith(MISSING) and difference.line in hooks


def save(folder: Path, gaps: Collection[LabGap]) -> None:
    (folder / _FILE).write_text(json.dumps([gap.to_document() for gap in gaps]))


def load(folder: Path) -> list[LabGap]:
    if not (folder / _FILE).exists():  # an earlier release started the lab
        return []
    return list(map(LabGap.from_document, json.loads((folder / _FILE).read_text())))
