"""Puts a finding's suspect lines and log lines into words, for every report."""

from __future__ import annotations

from pathlib import Path

from outlast._internal.base.wording import plural
from outlast._internal.results.history.assessment import AssessedFinding
from outlast._internal.results.history.diagnosis import SuspectLine


def list_evidence(finding: AssessedFinding) -> dict[str, list[str]]:
    """Return the fields that follow a finding's cause, by label."""
    is_proved = any(suspect.is_proved for suspect in finding.suspects)
    fields = {
        "Proved" if is_proved else "Suspects": _describe_suspects(finding),
        "Logs": [f"{line.host} {line.program}, {line.at_s:.1f} s: {line.text}" for line in finding.log_lines],
    }
    return {label: texts for label, texts in fields.items() if texts}


def group_suspects(finding: AssessedFinding) -> list[list[SuspectLine]]:
    """Group the copies of a line on several hosts."""
    copies: dict[tuple[str, str, str], list[SuspectLine]] = {}
    for suspect in finding.suspects:
        copies.setdefault((Path(suspect.file).name, suspect.text, suspect.reason), []).append(suspect)
    return list(copies.values())


def _describe_suspects(finding: AssessedFinding) -> list[str]:
    texts = []
    for first, *others in group_suspects(finding):
        text = first.place
        if others:
            text += f" (and {plural(len(others), 'other place')})"
        if first.text:
            text += f" `{first.text}`"
        texts.append(f"{text}." if first.reason.rstrip(".") in finding.cause else f"{text}. {first.reason}")
    return texts
