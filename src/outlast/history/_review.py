"""The results of reviewing a cluster's configuration files without running them."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Literal


@dataclass(frozen=True, slots=True, kw_only=True)
class ReviewItem:
    """One remark on the user's files.

    Attributes:
        line: The line that is wrong, or the line of the section in which something is missing.
        severity: An ``error`` fails the assessment.
        summary: Describes what the file contains, and names the setting.
        rule: The name of the check, which stays the same between releases.
    """

    file: str
    line: int | None
    severity: Literal["error", "warning", "note"]
    summary: str
    consequence: str = ""
    correction: str = ""
    rule: str = ""
