"""The review rule that checks ``outlast: ignore`` comments, with which a user's file turns other rules off."""

from __future__ import annotations

from collections.abc import Iterator

from outlast._internal.deployment.formats.settings import FileSetting
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.review.catalog import all_rules
from outlast._internal.review.ignoring import ignore_comments
from outlast._internal.review.rule import Problem, ReviewRule, RuleExample


@ReviewRule(
    name="unknown-rule",
    title="A comment ignores a rule that does not exist",
    severity="warning",
    summary="The comment names {name}, which is not a rule",
    consequence="Nothing is ignored.",
    correction="Use the name that the review prints after a finding, or one from outlast ls rules.",
    source="outlast ls rules",
    example=RuleExample(
        cluster="patroni",
        files="haproxy.cfg",
        bad="# outlast: ignore-file watchdog-fails",
        good="# outlast: ignore-file watchdog-failed",
    ),
)
def check_ignored_rules(deployment: Deployment) -> Iterator[Problem]:
    """Report each ``outlast: ignore`` comment that names an unknown rule."""
    for source in deployment.sources:
        for comment in ignore_comments(source):
            if comment.rule not in all_rules():
                yield Problem(FileSetting("", comment.file, comment.line), {"name": repr(comment.rule[:60])})
