"""Writes the SARIF log of a review or an assessment, for ``--sarif`` and for ``$OUTLAST_REPORTS``."""

from __future__ import annotations

import json
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from outlast._internal.base.errors import ConfigError
from outlast._internal.deployment.templates import place_in_project
from outlast._internal.frontends.cli.assess.options import STANDARD_STREAM
from outlast._internal.frontends.cli.output import print_json
from outlast._internal.frontends.cli.report_files import reports_directory, write_ci_report
from outlast._internal.results.history.assessment import Assessment
from outlast._internal.results.history.review import FileReviews
from outlast._internal.results.report.sarif import sarif_of
from outlast._internal.review.catalog import all_rules


def check_sarif_file(file: str, sources: Sequence[str]) -> None:
    """Raise ConfigError if writing a SARIF log would overwrite another kind of file."""
    path = Path(file)
    if file == STANDARD_STREAM or not path.is_file() or not path.stat().st_size:
        return
    with path.open("rb") as existing:
        if file in sources or b"sarif" not in existing.read(200):
            raise ConfigError(
                f"{file} is not a SARIF log, and would be overwritten", key="--sarif", hint="use another name"
            )


def write_review_sarif(review: FileReviews, file: str | None) -> None:
    """Write the log of a review. Raises ConfigError.

    Args:
        file: The value of ``--sarif``, where "-" is standard output.
    """
    if file or reports_directory():
        _write(sarif_of(review, _rule_titles(), place_in_project), file)


def write_assessment_sarif(assessment: Assessment, review: FileReviews | None, file: str | None) -> None:
    """Write the log of an assessment, with the suspect lines of each finding that fails it. Raises ConfigError.

    Args:
        review: The review that preceded the runs, if there was one.
    """
    # Imported here, so that --review-only starts much faster.
    from outlast._internal.assess.report.findings import fails
    from outlast._internal.assess.report.labels import FINDING_TITLES

    if not (file or reports_directory()):
        return
    if review is None:
        in_files = [item for item in assessment.review if Path(item.file).is_file()]
        review = FileReviews(clusters=(), items=tuple(in_files))
    titles = _rule_titles() | {kind.value: title for kind, title in FINDING_TITLES.items()}
    _write(sarif_of(review, titles, place_in_project, list(filter(fails, assessment.findings))), file)


def _rule_titles() -> dict[str, str]:
    return {name: rule.title for name, rule in all_rules().items()}


def _write(log: dict[str, Any], file: str | None) -> None:
    text = json.dumps(log, indent=2) + "\n"
    write_ci_report("verdicts.sarif", lambda: text)
    if file == STANDARD_STREAM:
        print_json(log)
    elif file:
        try:
            Path(file).parent.mkdir(parents=True, exist_ok=True)
            Path(file).write_text(text)
        except OSError as error:
            raise ConfigError(f"cannot write {file}: {error.strerror}", key="--sarif") from None
