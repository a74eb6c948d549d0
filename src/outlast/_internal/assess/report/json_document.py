"""An assessment as the document that ``--json`` prints."""

from __future__ import annotations

from dataclasses import replace

from outlast.history.assessment import Assessment
from outlast.history.documents import JSON, document_of
from outlast.report.assessment.findings import by_severity
from outlast.report.assessment.summary import answer


def document(assessment: Assessment) -> dict[str, JSON]:
    """Return all fields of an assessment, with the findings sorted by severity and an added ``summary`` sentence."""
    ordered = replace(assessment, findings=by_severity(assessment.findings))
    return document_of(ordered) | {"summary": answer(assessment)}
