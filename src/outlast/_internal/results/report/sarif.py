"""Exports a review and an assessment's findings as SARIF 2.1.0, which code scanning services and editors read."""

from __future__ import annotations

import os
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any
from urllib.parse import quote

from outlast import __version__
from outlast._internal.base.wording import sentence
from outlast._internal.results.history.assessment import AssessedFinding, FindingKind
from outlast._internal.results.history.diagnosis import SuspectLine
from outlast._internal.results.history.review import FileReviews, ReviewItem

Locator = Callable[[str, int | None], tuple[str, int | None]]


def sarif_of(
    review: FileReviews, titles: Mapping[str, str], locate: Locator, findings: Sequence[AssessedFinding] = ()
) -> dict[str, Any]:
    """Return a SARIF log with a result for each item of the review, and for each suspect line of a finding.

    Args:
        titles: The title of each rule and of each kind of finding, by name.
        locate: Returns the file and the line that the user would edit to change a line.
    """
    results = [
        *(_result(item, locate) for item in review.items),
        *(
            _result(item, locate) | {"suppressions": [{"kind": "external"}]}
            for item in review.ignored_by_option
        ),
        *(
            _result(item, locate) | {"suppressions": [{"kind": "inSource"}]}
            for item in review.ignored_by_comment
        ),
    ]
    for finding in findings:
        results += [_suspect_result(finding, suspect, locate) for suspect in finding.suspects]
    rules = [_rule(name, titles) for name in sorted({result["ruleId"] for result in results})]
    driver = {"name": "Outlast", "version": __version__, "rules": rules}
    return {
        "$schema": "https://json.schemastore.org/sarif-2.1.0.json",
        "version": "2.1.0",
        "runs": [{"tool": {"driver": driver}, "results": results}],
    }


def _rule(name: str, titles: Mapping[str, str]) -> dict[str, Any]:
    if name in list(FindingKind):
        advice = "A real run showed this. The assessment's report has its timeline and its logs."
    else:
        advice = f"Run: outlast show rule {name}"
    return {"id": name, "shortDescription": {"text": titles.get(name, name)}, "help": {"text": advice}}


def _result(item: ReviewItem, locate: Locator) -> dict[str, Any]:
    return {
        "ruleId": item.rule,
        "level": item.severity,
        "message": _message(item.summary, item.consequence, item.correction, item.cost),
        "locations": [_location(*locate(item.file, item.line))],
        "properties": {"cluster": item.cluster},
    }


def _suspect_result(finding: AssessedFinding, suspect: SuspectLine, locate: Locator) -> dict[str, Any]:
    """Return an error for a line that is proved to be the cause, and a warning for any other suspect."""
    if suspect.is_proved:
        level = "error"
        proof = "A change to this line cured that in a real run"
    else:
        level = "warning"
        proof = "This line is a suspect, but is not proved to be the cause"
    return {
        "ruleId": finding.kind.value,
        "level": level,
        "message": _message(finding.failure, finding.summary, proof, suspect.reason or finding.cause),
        "locations": [_location(*locate(suspect.file, suspect.line))],
        "properties": {"reproduce": finding.replay},
    }


def _message(*texts: str) -> dict[str, str]:
    return {"text": " ".join(sentence(text) for text in texts if text)}


def _location(file: str, line: int | None) -> dict[str, Any]:
    return {"physicalLocation": {"artifactLocation": {"uri": _uri(file)}, "region": {"startLine": line or 1}}}


def _uri(file: str) -> str:
    """Return a file's URI. Code scanning services expect it to be relative to the checkout."""
    path = Path(os.path.normpath(Path.cwd() / file))
    checkout = _find_checkout()
    if not path.is_relative_to(checkout):
        return path.as_uri()
    return quote(bytes(path.relative_to(checkout)))


def _find_checkout() -> Path:
    """Return the top of the git checkout that contains the working directory, or else that directory."""
    for directory in (Path.cwd(), *Path.cwd().parents):
        if os.path.lexists(directory / ".git"):
            return directory
    return Path.cwd()
