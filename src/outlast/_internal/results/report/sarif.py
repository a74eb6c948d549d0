"""Exports a configuration review as SARIF 2.1.0, the format that code scanning services and editors read."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import Any
from urllib.parse import quote

from outlast import __version__
from outlast._internal.base.wording import sentence
from outlast._internal.results.history.review import FileReviews, ReviewItem


def sarif_of(review: FileReviews, titles: Mapping[str, str]) -> dict[str, Any]:
    """Return a review as a SARIF log.

    Args:
        titles: The title of each rule, by the rule's name.
    """
    results = [
        *map(_result, review.items),
        *(_result(item) | {"suppressions": [{"kind": "external"}]} for item in review.ignored_by_option),
        *(_result(item) | {"suppressions": [{"kind": "inSource"}]} for item in review.ignored_by_comment),
    ]
    rules = [
        {
            "id": name,
            "shortDescription": {"text": titles.get(name, name)},
            "help": {"text": f"Run: outlast show rule {name}"},
        }
        for name in sorted({result["ruleId"] for result in results})
    ]
    driver = {"name": "Outlast", "version": __version__, "rules": rules}
    return {
        "$schema": "https://json.schemastore.org/sarif-2.1.0.json",
        "version": "2.1.0",
        "runs": [{"tool": {"driver": driver}, "results": results}],
    }


def _result(item: ReviewItem) -> dict[str, Any]:
    texts = (item.summary, item.consequence, item.correction, item.cost)
    place = {"artifactLocation": {"uri": _uri(Path(item.file))}, "region": {"startLine": item.line or 1}}
    return {
        "ruleId": item.rule,
        "level": item.severity,
        "message": {"text": " ".join(sentence(text) for text in texts if text)},
        "locations": [{"physicalLocation": place}],
        "properties": {"cluster": item.cluster},
    }


def _uri(file: Path) -> str:
    """Return a file's URI, which is relative to the working directory if the file is inside it.

    Code scanning services expect paths relative to the repository, which is usually the working directory.
    """
    if file.is_absolute() and not file.is_relative_to(Path.cwd()):
        return file.as_uri()
    return quote(bytes(file.absolute().relative_to(Path.cwd())))
