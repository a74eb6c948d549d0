"""Review rules for whether a Kubernetes operator's failover keeps every commit.

The general rules for PostgreSQL's parameters apply to such clusters too.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final

from outlast._internal.deployment.operators.cloudnative import SYNCHRONOUS, CloudNativeCluster
from outlast._internal.deployment.operators.cluster import OperatedCluster
from outlast._internal.deployment.operators.patroni import PatroniOperatedCluster
from outlast._internal.deployment.operators.zalando import ZalandoCluster
from outlast._internal.review.rule import Problem, ReviewRule
from outlast._internal.review.rules.deployment.shared import (
    BLOCKED_WRITES,
    COMMIT_SKIPS_STANDBY,
    NO_SPARE_SYNC_STANDBY,
    SPARE_STANDBY_FIRST,
)
from outlast._internal.review.rules.kubernetes.checks import (
    MORE_INSTANCES,
    USUAL_WORDS,
    ManifestCheck,
    manifest_example,
    more_instances,
)

_INITIAL_SQL: Final = (
    ("postInitSQL",),
    ("postInitApplicationSQL",),
    ("postInitTemplateSQL",),
    ("import", "postImportApplicationSQL"),
)
_LOWERED_COMMIT: Final = re.compile(
    r"(?:^|;)[ \t]*ALTER\s+(?:DATABASE|ROLE|USER|SYSTEM)\b[^;]{0,200}?\bSET\s+\"?synchronous_commit\"?\s*(?:=|TO\b)"
    r"\s*'?(?P<value>off|local|false|no|0)\b",
    re.IGNORECASE | re.MULTILINE,
)


def _first_step(cluster: OperatedCluster) -> dict[str, str]:
    if limit := cluster.low_instance_limit:
        return {"first": f"raise the operator's {limit.path[-1]}, {SPARE_STANDBY_FIRST}"}
    return {"first": "" if cluster.instances.value > 2 else SPARE_STANDBY_FIRST}


def _commits_wait(cluster: OperatedCluster) -> bool:
    """Return whether a commit waits for a standby.

    It does not if ``synchronous_commit`` is off or local. The rule commit-skips-standby reports that case.
    """
    if not cluster.synchronous.count or cluster.is_replica:
        return False
    return cluster.parameter("synchronous_commit").word not in ("local", "off", "0")


@ReviewRule(
    name="operator-asynchronous",
    title="An operator's cluster replicates asynchronously",
    severity="warning",
    summary="{key} is {value}, so a failover can lose commits",
    consequence="A failover can lose committed writes.",
    correction="If no write may be lost, {first}{synchronous}.",
    cost=f"Each commit takes a round trip to a standby. {BLOCKED_WRITES}",
    usual_words={**USUAL_WORDS, "first": SPARE_STANDBY_FIRST},
    source="CloudNativePG's manual, \"Replication\"; Patroni's global_config.py, is_synchronous_mode",
    example=manifest_example(
        "    # asynchronous",
        "    synchronous:\n      method: any\n      number: 1\n      failoverQuorum: true",
    ),
    is_trade_off=True,
)
@ManifestCheck
def check_asynchronous(cluster: OperatedCluster) -> Iterator[Problem]:
    """Report a cluster that replicates asynchronously, which is every operator's default."""
    if not cluster.synchronous.count and cluster.has_standbys and not cluster.is_replica:
        setting, words = cluster.synchronous.at, _first_step(cluster)
        if setting.path[-1] == "synchronous_node_count":
            words["synchronous"] = "set it to 1"
        yield Problem(setting, words)


@ReviewRule(
    name="sync-not-required",
    title="An operator turns synchronous replication off while standbys are missing",
    severity="warning",
    summary="{key} is {value}, so commits do not wait while no standby is available",
    consequence="While no standby is available, commits exist only on the primary.",
    correction="If writes should stop instead, {first}{insist}.",
    cost=BLOCKED_WRITES,
    usual_words={**USUAL_WORDS, "first": SPARE_STANDBY_FIRST},
    source="CloudNativePG's pkg/postgres/replication; dataDurability exists from 1.25. Patroni's "
    "global_config.py, min_synchronous_nodes",
    example=manifest_example(
        "      number: 1\n      dataDurability: preferred",
        "      number: 1\n      dataDurability: required",
        replaces="      number: 1",
    ),
    is_trade_off=True,
)
@ManifestCheck
def check_required(cluster: OperatedCluster) -> Iterator[Problem]:
    """Report synchronous replication that the operator turns off while standbys are missing.

    That includes minSyncReplicas, which CloudNativePG lowers to the number of ready standbys.
    """
    synchronous = cluster.synchronous
    if not synchronous.count or synchronous.insists or not cluster.has_standbys or cluster.is_replica:
        return
    words = _first_step(cluster)
    if synchronous.insists_at.path[-1] == "maxSyncReplicas":
        # Subtract the primary and one spare standby, so that commits continue while a standby is down.
        number = min(synchronous.count, max(int(cluster.instances.value) - 2, 1))
        words["insist"] = (
            "remove spec.minSyncReplicas and spec.maxSyncReplicas, and set spec.postgresql.synchronous to "
            f"{{method: any, number: {number}}} (from CloudNativePG 1.24)"
        )
    yield Problem(synchronous.insists_at, words)


@NO_SPARE_SYNC_STANDBY
@ManifestCheck
def check_spare_standby(cluster: OperatedCluster) -> Iterator[Problem]:
    """Report that commits need every standby. It is a warning, as the user may prefer durability to availability."""
    synchronous = cluster.synchronous
    if not synchronous.insists or not _commits_wait(cluster):
        return
    if synchronous.count == cluster.instances.value - 1 + synchronous.outside:
        yield Problem(synchronous.at, is_certain=False)


@ReviewRule(
    name="sync-without-standby",
    title="Commits wait for a standby that does not exist",
    severity="error",
    summary="{key} is {value}, but the cluster has only one instance",
    consequence="Every commit blocks.",
    correction="{more}, or turn strict mode off.",
    cost="That takes two more pods, or leaves each commit on one volume.",
    usual_words=MORE_INSTANCES,
    source="Patroni's postgresql/sync.py, which then sets synchronous_standby_names to *",
    example=manifest_example("      replicas: 1", "      replicas: 3", cluster="crunchy"),
)
@ManifestCheck
def check_any_standby(cluster: OperatedCluster) -> Iterator[Problem]:
    """Report strict synchronous mode in a Patroni cluster with one instance.

    CloudNativePG is skipped, because its webhook rejects such a cluster. The Zalando operator's own configuration can
    add instances, so the finding is uncertain unless that configuration is known.
    """
    if not isinstance(cluster, PatroniOperatedCluster) or not cluster.synchronous.insists:
        return
    if _commits_wait(cluster) and cluster.instances.value == 1:
        is_certain = not isinstance(cluster, ZalandoCluster) or bool(cluster.related)
        yield Problem(cluster.synchronous.at, more_instances(cluster), is_certain=is_certain)


@ReviewRule(
    name="no-failover-quorum",
    title="CloudNativePG can promote a standby that lacks synchronous commits",
    severity="warning",
    summary="{key} is {value}, so losing the primary together with a standby can lose commits",
    consequence="The operator promotes the best standby that it can reach, even if only another one has the commits.",
    correction="{remedy} (from CloudNativePG 1.28).",
    cost="There is no failover until enough standbys can be reached.",
    usual_words={"remedy": "Set it to true"},
    source='CloudNativePG\'s manual, "Automated failover", "Failover Quorum"',
    example=manifest_example("      failoverQuorum: false", "      failoverQuorum: true"),
    is_trade_off=True,
)
@ManifestCheck
def check_failover_quorum(cluster: OperatedCluster) -> Iterator[Problem]:
    """Report that failoverQuorum is off although a commit does not wait for every standby.

    The annotation ``alpha.cnpg.io/failoverQuorum``, from CloudNativePG 1.27, overrides the field in the spec.
    """
    if not isinstance(cluster, CloudNativeCluster) or not cluster.synchronous.insists:
        return
    values, path = cluster.values, (*SYNCHRONOUS, "failoverQuorum")
    annotation = values.at("metadata", "annotations", "alpha.cnpg.io/failoverQuorum")
    is_on = annotation.is_on if annotation else values.switch(*path, default=False)
    synchronous = cluster.synchronous
    if is_on or not _commits_wait(cluster) or synchronous.count >= cluster.instances.value - 1:
        return
    words = {}
    # CloudNativePG's webhook rejects failoverQuorum unless `number` exceeds the number of external standbys.
    if synchronous.count <= synchronous.outside:
        words["remedy"] = (
            f"Raise number to {synchronous.outside + 1}, or remove standbyNamesPre and standbyNamesPost. "
            "Only then set failoverQuorum to true"
        )
    yield Problem(annotation or values.at(*path), words)


@COMMIT_SKIPS_STANDBY
@ManifestCheck
def check_initial_sql(cluster: OperatedCluster) -> Iterator[Problem]:
    """Report bootstrap SQL that lowers synchronous_commit.

    The problem is uncertain, because the SQL may be meant for one database or role, or may have been undone since.
    """
    if not isinstance(cluster, CloudNativeCluster) or not cluster.synchronous.count or cluster.is_replica:
        return
    for *section, key in _INITIAL_SQL:
        for path in cluster.values.entries("spec", "bootstrap", "initdb", *section, key):
            if match := _LOWERED_COMMIT.search(cluster.values.place(*path).text):
                words = {"value": f"set to {match['value']} by {key}"}
                yield Problem(cluster.values.at(*path), words, is_certain=False)
