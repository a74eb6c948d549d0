"""Shows how a lab differed from the user's configuration files: in a terminal, in JUnit and in a run's JSON."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import TYPE_CHECKING, Final

from outlast._internal.base.lab_differences import FAILING_ARCHIVER, LabDifference, described
from outlast._internal.results.report.lines import Lines

if TYPE_CHECKING:
    from outlast._internal.base.documents import JSON
    from outlast._internal.results.history.differences import SettingDifference

_BRIEF_MAX: Final = 10


def add_differences(out: Lines, differences: Sequence[LabDifference], *, brief: bool = False) -> None:
    """Add the differences between the lab and the user's files to a terminal report.

    Args:
        brief: Whether to truncate a long list and omit the harmless differences. A failing ``archive_command`` is
            shown even then.
    """
    lines = described(differences)
    if brief and len(lines) > _BRIEF_MAX + 1:
        lines[_BRIEF_MAX:] = [f"and {len(lines) - _BRIEF_MAX} more; see the full report"]
    if lines:
        out.heading("Differences from your files that can change the result")
    for line in lines:
        out.prose(line, lead=("   - ", "yellow"))
    shown = [difference for difference in differences if not brief or difference.yours == FAILING_ARCHIVER]
    if others := described(shown, decisive=False):
        out.heading("What else the lab supplied or changed")
        for line in others:
            out.prose(line, lead=("   - ", "dim"))


def junit_properties(differences: Sequence[LabDifference]) -> dict[str, str]:
    """Return JUnit properties that list the differences between the lab and the user's files."""
    return {
        f"{name}.{number}": line
        for name, decisive in (("difference", True), ("harmless_difference", False))
        for number, line in enumerate(described(differences, decisive=decisive), 1)
    }


def run_entries(
    from_files: Sequence[LabDifference], from_defaults: Sequence[SettingDifference] | None
) -> list[dict[str, JSON]] | None:
    """Return the ``differences`` field of a run's JSON.

    The field lists how the lab differed from the imported files, and how it differed from the programs'
    defaults. So that all entries have the same shape, each has the keys of both kinds of difference.
    """
    entries = [
        difference.to_document()
        | {"program": "import", "setting": difference.yours, "value": difference.lab, "default": None}
        | {"stated": False, "affects_failover": difference.decisive}
        for difference in from_files
    ]
    entries += [
        {
            "name": None,
            "file": None,
            "line": None,
            "yours": None,
            "lab": difference.value,
            "decisive": False,
            **difference.to_document(),
        }
        for difference in from_defaults or ()
    ]
    return None if from_defaults is None and not entries else entries


def lab_differences_in(entries: Iterable[Mapping[str, JSON]]) -> tuple[LabDifference, ...]:
    """Parse the entries that ``run_entries`` produced, and return only the differences from the user's files."""
    return tuple(LabDifference.from_document(entry) for entry in entries if entry["program"] == "import")
