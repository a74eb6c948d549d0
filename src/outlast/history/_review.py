"""The results of reviewing a cluster's configuration files without running them."""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import Final, Literal

REVIEW_KEY: Final = "review"
"""A key in a remedy's settings that means: correct the errors that the review found in the user's files.

The key ``review.RULE`` also corrects the warnings of that rule.
"""


@dataclass(frozen=True, slots=True, kw_only=True)
class ReviewItem:
    """One remark on the user's files.

    Attributes:
        line: The line that is wrong, or the line of the section in which something is missing.
        severity: An ``error`` fails the assessment.
        summary: Describes what the file contains, and names the setting.
        rule: The name of the check, which stays the same between releases.
        cost: What the correction gives up.
        cluster: The name of the cluster that the file belongs to, or "".
        is_trade_off: Whether many sound clusters choose this.
    """

    file: str
    line: int | None
    severity: Literal["error", "warning", "note"]
    summary: str
    consequence: str = ""
    correction: str = ""
    rule: str = ""
    cost: str = ""
    cluster: str = ""
    is_trade_off: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class ReviewedCluster:
    """A cluster among the user's files. outage_limit_s: the longest failover that its timeouts allow, if known."""

    name: str
    files: tuple[str, ...]
    outage_limit_s: float | None


@dataclass(frozen=True, slots=True, kw_only=True)
class FileReviews:
    """The reviews of all clusters in some files."""

    clusters: tuple[ReviewedCluster, ...]
    items: tuple[ReviewItem, ...]
    ignored_by_option: tuple[ReviewItem, ...] = ()
    ignored_by_comment: tuple[ReviewItem, ...] = ()
    has_manifests: bool = False
    """Whether a cluster is an operator's. Only the rules for those use the RTO."""

    @property
    def ignored(self) -> tuple[ReviewItem, ...]:
        """The findings that the user has turned off."""
        return self.ignored_by_option + self.ignored_by_comment

    def renamed(self, old: str, new: str) -> FileReviews:
        """Return a copy in which a file has another name."""

        def items(found: tuple[ReviewItem, ...]) -> tuple[ReviewItem, ...]:
            return tuple(
                replace(item, file=item.file.replace(old, new), summary=item.summary.replace(old, new))
                for item in found
            )

        return replace(
            self,
            clusters=tuple(
                replace(cluster, files=tuple(new if file == old else file for file in cluster.files))
                for cluster in self.clusters
            ),
            items=items(self.items),
            ignored_by_option=items(self.ignored_by_option),
            ignored_by_comment=items(self.ignored_by_comment),
        )
