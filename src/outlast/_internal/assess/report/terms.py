"""Defines those of Outlast's own terms that a report uses, so that it can be read without the manual."""

from __future__ import annotations

import re
from typing import Final

DEFINITIONS: Final = {
    r"\blab\b": "A lab is a temporary cluster that Outlast runs for a test, in place of yours.",
    r"\bdrills?\b": "A drill is a YAML file with one test's faults and commands, which 'outlast drill' runs.",
    r"\bHOST/": "HOST stands for a host's directory among the files that you passed to Outlast.",
}


def define_terms(report: str) -> str:
    """Return a sentence for each term in a report's text."""
    return " ".join(definition for term, definition in DEFINITIONS.items() if re.search(term, report))
