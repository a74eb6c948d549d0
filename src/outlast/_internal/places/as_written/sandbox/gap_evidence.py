"""Finds the gaps of a lab that a run has met. Only those can excuse a failure.

A script that never ran, or a missing hook that no program tried, has changed nothing. Other gaps, such as a timer that
does not run, leave no trace, so every run counts as having met them.
"""

from __future__ import annotations

import json
from collections.abc import Collection, Mapping
from dataclasses import dataclass
from pathlib import Path, PurePosixPath
from typing import Final

from outlast._internal.base.documents import Documented
from outlast._internal.base.lab_differences import MISSING, LabDifference
from outlast._internal.deployment.commands import command_lines
from outlast._internal.deployment.hosts import Stack

_FILE: Final = "gaps.json"


@dataclass(frozen=True, slots=True)
class LabGap(Documented):
    """Something that the lab lacks, with the trace that it leaves in a run.

    Attributes:
        scripts: The paths of the traced script that needs it, if one does.
        hook: The name of the missing program, if a setting calls it. Whatever tries to run it logs that name.
    """

    difference: LabDifference
    scripts: tuple[str, ...] = ()
    hook: str = ""

    def was_met(self, called_scripts: Collection[str], logs: str) -> bool:
        if self.scripts:
            return any(script in called_scripts for script in self.scripts)
        return self.hook in logs


def note_of(difference: LabDifference) -> str:
    """Return a gap as a run's note ``LAB_GAP`` has it."""
    return f"{Path(difference.place).name}: {difference.yours}"


def gaps_of(stack: Stack, traced: Mapping[str, Collection[str]]) -> list[LabGap]:
    """Return the gaps of a lab whose hosts trace the scripts at the paths `traced`, by host."""
    gaps = []
    for difference in stack.gaps:
        copies = [
            (host, path)
            for host in stack.hosts
            for path in host.files
            if host.origin_of(path) == difference.file
        ]
        if copies and all(path in traced[host.name] for host, path in copies):
            gaps.append(LabGap(difference, scripts=tuple(path for _, path in copies)))
        elif copies and _is_missing_hook(difference, copies[0][0].text(copies[0][1])):
            gaps.append(LabGap(difference, hook=PurePosixPath(difference.yours.removesuffix(MISSING)).name))
        else:
            gaps.append(LabGap(difference))
    return gaps


def _is_missing_hook(difference: LabDifference, text: str) -> bool:
    hooks = {command.line for command in command_lines(text) if command.setting}
    return difference.yours.endswith(MISSING) and difference.line in hooks


def save(folder: Path, gaps: Collection[LabGap]) -> None:
    (folder / _FILE).write_text(json.dumps([gap.to_document() for gap in gaps]))


def load(folder: Path) -> list[LabGap]:
    if not (folder / _FILE).exists():  # an earlier release started the lab
        return []
    return list(map(LabGap.from_document, json.loads((folder / _FILE).read_text())))
