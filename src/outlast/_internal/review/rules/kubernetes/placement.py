"""Rules for pod placement and disruption budgets, which decide the impact of a lost or drained node."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from outlast._internal.deployment.operators.cluster import OperatedCluster
from outlast._internal.deployment.operators.placement import NODE_KEY, ZONE_KEY
from outlast._internal.review.rule import Problem, ReviewRule, RuleExample
from outlast._internal.review.rules.kubernetes.checks import (
    MORE_INSTANCES,
    USUAL_WORDS,
    ManifestCheck,
    manifest_example,
    more_instances,
)

_NEEDS_NODES: Final = "A pod stays pending while no other node can take it."
_SOURCE: Final = (
    "CloudNativePG's pkg/specs/pods.go; Zalando's pkg/util/config/config.go; Crunchy's and Percona's "
    "internal/controller/postgrescluster/topology.go"
)


@ReviewRule(
    name="single-instance",
    title="An operator's cluster has no standby",
    severity="warning",
    summary="{key} is {value}, so there is no standby to fail over to",
    consequence="The database is down for as long as its pod, its node or its volume is.",
    correction="{more}.",
    cost="Each needs its own volume and memory.",
    usual_words=MORE_INSTANCES,
    source="Each operator's CustomResourceDefinition",
    example=manifest_example("  instances: 1", "  instances: 3"),
    is_trade_off=True,
)
@ManifestCheck
def check_instances(cluster: OperatedCluster) -> Iterator[Problem]:
    """Report a cluster with one instance. One with zero instances is not reported, as it was shut down on purpose."""
    if cluster.instances.value == 1:
        yield Problem(cluster.instances.at, more_instances(cluster))


@ReviewRule(
    name="instances-share-node",
    title="Nothing keeps the instances on different nodes",
    severity="warning",
    summary="{key} is {value}, so all instances {may} share a node",
    consequence="Losing that node stops the whole cluster, and with local volumes loses its data.",
    correction="{spread}.",
    cost=_NEEDS_NODES,
    usual_words={**USUAL_WORDS, "may": "may"},
    source=_SOURCE,
    example=manifest_example("    enablePodAntiAffinity: false", "    enablePodAntiAffinity: true"),
)
@ManifestCheck
def check_any_spread(cluster: OperatedCluster) -> Iterator[Problem]:
    """Report instances that are pinned to one node, or that no scheduling rule keeps apart.

    Zalando's operator sets no such rule by default.
    """
    if not cluster.has_standbys:
        return
    spread = cluster.spread
    if spread.pinned_by:
        yield Problem(spread.pinned_by, {"may": "must", "spread": "Select a label that several nodes have"})
    elif not spread.required and not spread.preferred:
        is_section = isinstance(spread.at.value, dict | list)
        yield Problem(spread.at, {"value": "without a rule against that"} if is_section else {})


@ReviewRule(
    name="spread-not-required",
    title="Different nodes are only preferred",
    severity="warning",
    summary="Different nodes are only preferred, so instances may share a node or a zone",
    consequence="The scheduler does not move them apart again, and losing that node can stop the whole cluster.",
    correction="{spread}.",
    cost=_NEEDS_NODES,
    usual_words=USUAL_WORDS,
    source=_SOURCE,
    example=manifest_example("    podAntiAffinityType: preferred", "    podAntiAffinityType: required"),
    is_trade_off=True,
)
@ManifestCheck
def check_required_spread(cluster: OperatedCluster) -> Iterator[Problem]:
    """Report that different nodes are only preferred. The supported operators default to this, except Zalando's."""
    if not cluster.has_standbys:
        return
    spread = cluster.spread
    if spread.preferred and not spread.required and not spread.pinned_by:
        yield Problem(spread.at)


@ReviewRule(
    name="instances-share-zone",
    title="Nothing keeps the instances in different zones",
    severity="note",
    summary="The instances are on different nodes, but may share a zone",
    consequence="Losing that zone stops the whole cluster.",
    correction=f"If your nodes are in several zones, also spread the pods over {ZONE_KEY}.",
    cost="Replication between zones is slower, and may be charged for.",
    source=_SOURCE,
    example=manifest_example(f"    topologyKey: {NODE_KEY}", f"    topologyKey: {ZONE_KEY}"),
    is_trade_off=True,
)
@ManifestCheck
def check_zones(cluster: OperatedCluster) -> Iterator[Problem]:
    """Report instances that are spread only by node. Any other topology key is assumed to mean a zone or a rack."""
    if cluster.has_standbys and cluster.spread.required == {NODE_KEY} >= cluster.spread.preferred:
        yield Problem(cluster.spread.at)


@ReviewRule(
    name="no-disruption-budget",
    title="The operator creates no disruption budget",
    severity="warning",
    summary="{key} is {value}, so the operator creates no PodDisruptionBudget",
    consequence="Unless you have your own, draining nodes can evict the primary and its standbys at the same time.",
    correction="{budget}.",
    cost="A drain then waits for a switchover, or until an evicted standby is back.",
    usual_words=USUAL_WORDS,
    source="CloudNativePG's manual, \"Kubernetes upgrade\"; enablePDB exists from 1.23. Crunchy's "
    "internal/controller/postgrescluster/pod_disruption_budget.go",
    example=manifest_example("  enablePDB: false", "  enablePDB: true"),
)
@ManifestCheck
def check_budget(cluster: OperatedCluster) -> Iterator[Problem]:
    """Report a disabled PodDisruptionBudget.

    A cluster with a single instance is not reported, because a budget would prevent its node from being drained.
    """
    if cluster.has_standbys and (at := cluster.missing_budget) is not None:
        yield Problem(at)


@ReviewRule(
    name="budget-blocks-drain",
    title="A disruption budget allows no eviction",
    severity="warning",
    summary="{key} is {value}, so the disruption budget blocks every drain of an instance's node",
    consequence="An upgrade of the nodes hangs, or ends the pod by force.",
    correction="{drain}.",
    cost="Without a standby, a drain then stops the database.",
    usual_words=USUAL_WORDS,
    source="CloudNativePG's manual, \"Kubernetes upgrade\"; Crunchy's pod_disruption_budget.go",
    example=manifest_example("      minAvailable: 3", "      minAvailable: 2", cluster="crunchy"),
    is_trade_off=True,
)
@ManifestCheck
def check_drain(cluster: OperatedCluster) -> Iterator[Problem]:
    """Report a disruption budget that allows no eviction.

    By default, CloudNativePG creates such a budget for a cluster with a single instance.
    """
    if (at := cluster.blocking_budget) is not None:
        yield Problem(at)


@ReviewRule(
    name="single-pooler",
    title="A pooler has one pod",
    severity="warning",
    summary="{key} is {value}, so the pooler has only one pod",
    consequence="Its clients cannot connect until that pod is replaced, which takes over 5 minutes if its node fails.",
    correction="Set it to 2 or more.",
    cost="Each pod opens its own connections to the primary.",
    source="Each operator's CustomResourceDefinition; Kubernetes tolerates an unreachable node for 300 s",
    example=RuleExample(
        cluster="cloudnative", files="pooler.yaml", bad="  instances: 1", good="  instances: 2"
    ),
)
@ManifestCheck
def check_poolers(cluster: OperatedCluster) -> Iterator[Problem]:
    """Report a pooler with one pod. This matters only if the cluster has a standby to fail over to."""
    for pods in cluster.poolers():
        if pods.value == 1 and cluster.has_standbys:
            yield Problem(pods.at)
