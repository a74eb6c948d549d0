"""The rule for stated versions that cannot work together."""

from __future__ import annotations

from collections.abc import Iterator

from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.model.version_conflicts import version_conflicts
from outlast._internal.review.rule import Problem, ReviewRule, RuleExample


@ReviewRule(
    name="version-conflict",
    title="The stated versions cannot work together, or with the files",
    severity="error",
    summary="{problem}",
    consequence="These hosts cannot form a working cluster. No lab starts, because other versions could hide that.",
    correction="{correction}",
    usual_words={"correction": "Upgrade the older program, or correct versions.txt."},
    rollout="",
    source="The upgrade guides of etcd; the release notes of Patroni; repmgr's compatibility matrix; "
    "pg_auto_failover's version_compat.h",
    example=RuleExample(
        cluster="by host",
        files="versions.txt",
        bad="db1 etcd: etcd 3.4.37\ndb2 etcd: etcd 3.6.4",
        good="db1 etcd: etcd 3.5.21\ndb2 etcd: etcd 3.6.4",
    ),
)
def check_versions(deployment: Deployment) -> Iterator[Problem]:
    for conflict in version_conflicts(deployment):
        yield Problem(
            conflict.at, {"problem": conflict.problem.rstrip("."), "correction": conflict.correction}
        )
