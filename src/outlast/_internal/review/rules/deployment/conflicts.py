"""The rule for the markers that an unfinished merge leaves in a file of any format."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final

from outlast._internal.deployment.formats.settings import FileSetting
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.review.rule import Problem, ReviewRule, RuleExample

_MARKER: Final = re.compile(r"(?m)^(?:<{7}|>{7}|\|{7})(?: |$)")
"""Matches a conflict marker. A line of equals signs is not matched, because a script may print such a line."""


@ReviewRule(
    name="conflict-marker",
    title="A file has an unresolved merge conflict",
    severity="error",
    summary="This line is a marker of a merge conflict",
    consequence="The file's program refuses it, or reads both versions. Its settings were not reviewed.",
    correction="Keep one version of each conflict, and remove the markers.",
    rollout="",
    source='git-merge(1), "How conflicts are presented"; haproxy -c and keepalived -t report an unknown keyword',
    example=RuleExample(
        cluster="patroni",
        files="haproxy.cfg",
        bad="<<<<<<< HEAD\n  bind :5000\n=======\n  bind :5432\n>>>>>>> topic",
        good="  bind :5000",
    ),
    hides_others=True,
)
def check_conflict_markers(deployment: Deployment) -> Iterator[Problem]:
    """Report the first conflict marker in each configuration file or script."""
    files = [
        *(owner.file for owner in deployment.program_files),
        *(call.script for call in deployment.script_calls),
        deployment.stack.live_settings,
        *deployment.unused_files,
    ]
    for source in dict.fromkeys(file.as_written for file in files if file):
        if marker := _MARKER.search(source.text):
            yield Problem(FileSetting("", source.file, source.text.count("\n", 0, marker.start()) + 1))
