"""Review rules that check whether a failover under Patroni keeps every commit."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final

from outlast._internal.deployment.formats.patroni import parse_bool
from outlast._internal.deployment.formats.unknown import skipping_unknown
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.model.patroni import PatroniNode
from outlast._internal.deployment.model.patroni_dynamic import (
    PatroniDynamicConfig,
)
from outlast._internal.review.rule import Problem, ReviewRule, RuleExample
from outlast._internal.review.rules.deployment.shared import (
    BLOCKED_WRITES,
    NO_SPARE_SYNC_STANDBY,
    SPARE_STANDBY_FIRST,
)
from outlast._internal.review.subjects import each_dynamic, each_patroni, known_to
from outlast._internal.systems.patroni.rules.examples import (
    ASYNCHRONOUS,
    dynamic_example,
    node_example,
)

_VOLATILE: Final = re.compile(r"/(tmp|run|var/run|dev/shm)(/.*)?")
_SYNCHRONOUS_COST: Final = (
    "Each commit waits for a standby, and writes pause until Patroni notices its loss. In strict mode, they stop "
    "while no standby is available. With two nodes, losing either then stops writes."
)


def _mode_example(bad: str, good: str) -> RuleExample:
    written = "    synchronous_mode: true\n    synchronous_mode_strict: true"
    return RuleExample(cluster="patroni", files="db*.yml", bad=bad, good=good, replaces=written)


def _is_meant_to_be_asynchronous(dynamic: PatroniDynamicConfig) -> bool:
    """Return whether ``synchronous_mode`` is unset or explicitly off, outside a standby cluster.

    An invalid mode gives False, because another rule reports it. A standby cluster gives False, because it accepts no
    writes.
    """
    mode = dynamic.stated["synchronous_mode"]
    return (not mode.text or parse_bool(mode.value) is False) and not dynamic.is_standby_cluster


def _has_spare_standby(deployment: Deployment) -> bool:
    """Return whether writes certainly continue under ``synchronous_mode_strict`` after one node is lost."""
    nodes = deployment.patroni.nodes
    barred = len(nodes) - len(known_to(lambda node: not node.local.barring_tag("sync"), nodes))
    return max(deployment.node_count, len(nodes)) - barred > 2


@ReviewRule(
    name="patroni-asynchronous",
    title="Replication is asynchronous",
    severity="warning",
    summary="synchronous_mode is {value}, so a failover can lose commits",
    consequence="A failover can lose committed writes.",
    correction="If no write may be lost, set synchronous_mode to true{strict}.",
    cost=_SYNCHRONOUS_COST,
    usual_words={
        "strict": ". With at least two standbys that can be synchronous, also use synchronous_mode_strict"
    },
    source="Patroni's global_config.py, is_synchronous_mode; ha.py, is_healthiest_node",
    example=_mode_example(
        "    synchronous_mode: false", "    synchronous_mode: true\n    synchronous_mode_strict: true"
    ),
    is_trade_off=True,
)
def check_asynchronous(deployment: Deployment) -> Iterator[Problem]:
    """Report asynchronous replication, which is Patroni's default."""
    words = {"strict": ", and synchronous_mode_strict to true"} if _has_spare_standby(deployment) else {}
    for dynamic in deployment.patroni.reviewed_dynamics:
        with skipping_unknown:
            if _is_meant_to_be_asynchronous(dynamic):
                yield Problem(dynamic.settings["synchronous_mode"], words)


@ReviewRule(
    name="patroni-sync-value",
    title="Patroni does not know the synchronous mode",
    severity="error",
    summary="synchronous_mode is {value}, which Patroni takes for off",
    consequence="A failover can lose committed writes.",
    correction="Set it to true.",
    cost=_SYNCHRONOUS_COST,
    source="Patroni's global_config.py, check_mode; utils.py, parse_bool",
    example=RuleExample(
        cluster="patroni",
        files="db*.yml",
        bad="    synchronous_mode: strict",
        good="    synchronous_mode: true",
    ),
)
@each_dynamic
def check_sync_value(dynamic: PatroniDynamicConfig) -> Iterator[Problem]:
    """Report an invalid ``synchronous_mode``, which Patroni silently treats as off."""
    mode = dynamic.settings["synchronous_mode"]
    if mode.text and parse_bool(mode.value) is None and mode.word != "quorum":
        yield Problem(mode, fix=mode.set_to(True))


@ReviewRule(
    name="patroni-strict-alone",
    title="Strict mode is on without synchronous mode",
    severity="warning",
    summary="synchronous_mode_strict is on, but synchronous_mode is not",
    consequence="It has no effect, and replication is asynchronous.",
    correction="Set synchronous_mode to true{strict}.",
    cost=_SYNCHRONOUS_COST,
    usual_words={
        "strict": ". Unless two standbys can be synchronous, also set synchronous_mode_strict to false"
    },
    source="Patroni's postgresql/config.py, get_server_parameters",
    example=_mode_example(
        "    synchronous_mode_strict: true", "    synchronous_mode: true\n    synchronous_mode_strict: true"
    ),
)
def check_strict_alone(deployment: Deployment) -> Iterator[Problem]:
    """Report ``synchronous_mode_strict`` without ``synchronous_mode``, where it has no effect."""
    words = {"strict": ""} if _has_spare_standby(deployment) else {}
    for dynamic in deployment.patroni.reviewed_dynamics:
        with skipping_unknown:
            if dynamic.is_strict and _is_meant_to_be_asynchronous(dynamic):
                yield Problem(dynamic.settings["synchronous_mode_strict"], words)


@ReviewRule(
    name="patroni-not-strict",
    title="Synchronous mode is not strict",
    severity="warning",
    summary="synchronous_mode_strict is {value}, so commits do not wait while no standby is available",
    consequence="While no standby is available, commits exist only on the primary.",
    correction="If writes should stop instead, {first}set it to true.",
    cost=BLOCKED_WRITES,
    usual_words={"first": SPARE_STANDBY_FIRST},
    source="Patroni's global_config.py, min_synchronous_nodes",
    example=_mode_example(
        "    synchronous_mode: true", "    synchronous_mode: true\n    synchronous_mode_strict: true"
    ),
    is_trade_off=True,
)
def check_strict(deployment: Deployment) -> Iterator[Problem]:
    """Report synchronous mode that is not strict.

    When no standby is available, Patroni then clears ``synchronous_standby_names``.
    """
    words = {"first": ""} if _has_spare_standby(deployment) else {}
    for dynamic in deployment.patroni.reviewed_dynamics:
        with skipping_unknown:
            if dynamic.is_synchronous and not dynamic.is_strict:
                yield Problem(dynamic.settings["synchronous_mode_strict"], words)


@ReviewRule(
    name="patroni-quorum",
    title="Commits wait for a quorum",
    severity="warning",
    summary="synchronous_mode is quorum",
    consequence="Quorum commit can lose writes (drills quorum-second-failover, quorum-orphan and, before Patroni 5, "
    "quorum-stale-standby).",
    correction="If no write may be lost, set it to true.",
    cost="Commits then wait for one chosen standby, not for the fastest.",
    source="outlast suite track-record; Patroni's config.py, which makes it the default with Citus",
    example=RuleExample(
        cluster="patroni",
        files="db*.yml",
        bad="    synchronous_mode: quorum",
        good="    synchronous_mode: true",
    ),
)
@each_dynamic
def check_quorum(dynamic: PatroniDynamicConfig) -> Iterator[Problem]:
    """Report quorum commit, which can lose writes. The drills listed in ``consequence`` above demonstrate this."""
    if dynamic.is_quorum:
        yield Problem(dynamic.settings["synchronous_mode"])


@ReviewRule(
    name="patroni-own-sync-names",
    title="Patroni does not know which standbys are synchronous",
    severity="warning",
    summary="synchronous_standby_names is set without synchronous_mode",
    consequence="Patroni can promote a standby that was not synchronous.",
    correction="Use synchronous_mode instead.",
    cost="Patroni then chooses the synchronous standbys.",
    source="Patroni's ha.py, is_healthiest_node",
    example=node_example(
        "  parameters:\n    synchronous_standby_names: '*'",
        "  parameters:\n    synchronous_standby_names: ''",
        ASYNCHRONOUS,
    ),
)
@each_patroni
def check_own_sync_names(node: PatroniNode) -> Iterator[Problem]:
    """Report ``synchronous_standby_names`` that is set without ``synchronous_mode``.

    Without ``synchronous_mode``, Patroni may promote an asynchronous standby, which can lack committed writes.
    """
    names = node.parameters["synchronous_standby_names"]
    if names.text and not node.dynamic.is_synchronous and not node.dynamic.is_standby_cluster:
        yield Problem(names)


def _synchronous_nodes(deployment: Deployment) -> Iterator[tuple[PatroniNode, int]]:
    """Yield each node in synchronous mode, with the number of standbys that can be synchronous.

    Nothing is yielded unless the cluster has several nodes and the files of all of them are known.
    """
    nodes = deployment.patroni.nodes
    standbys = sum(not node.local.barring_tag("sync") for node in nodes) - 1
    if deployment.node_count == len(nodes) > 1:
        yield from ((node, standbys) for node in nodes if node.dynamic.is_synchronous)


@ReviewRule(
    name="patroni-sync-count",
    title="There are too few standbys for synchronous_node_count",
    severity="warning",
    summary="synchronous_node_count is {value}, but at most {standbys} can be synchronous",
    consequence="Patroni lowers the count, so commits have fewer copies than stated.",
    correction="Add standbys, or lower the count.",
    cost="That takes more hosts, or accepts fewer copies of each commit.",
    source="Patroni's postgresql/sync.py, current_state",
    example=dynamic_example("    synchronous_node_count: 3", "    synchronous_node_count: 2"),
)
def check_sync_count(deployment: Deployment) -> Iterator[Problem]:
    """Report a ``synchronous_node_count`` above the number of standbys that can be synchronous.

    Patroni lowers the count to match. Even strict mode requires only one standby.
    """
    for node, standbys in _synchronous_nodes(deployment):
        if node.dynamic.synchronous_node_count > max(standbys, 1):
            yield Problem(node.dynamic.settings["synchronous_node_count"], {"standbys": max(standbys, 0)})


@ReviewRule(
    name="patroni-sync-count-zero",
    title="Quorum commit has a synchronous_node_count of 0",
    severity="error",
    summary="synchronous_node_count is {value}, so Patroni cannot form a quorum",
    consequence="Commits wait for no standby, and Patroni may promote no standby when the primary is lost.",
    correction="Set it to 1.",
    cost=_SYNCHRONOUS_COST,
    source="Patroni's quorum.py, QuorumStateResolver.quorum_update",
    example=RuleExample(
        cluster="patroni",
        files="db*.yml",
        bad="    synchronous_node_count: 0",
        good="    synchronous_node_count: 1",
        replaces="    synchronous_mode_strict: true",
        given=(("db*.yml", "synchronous_mode: true", "synchronous_mode: quorum"),),
    ),
)
@each_dynamic
def check_zero_sync_count(dynamic: PatroniDynamicConfig) -> Iterator[Problem]:
    """Report quorum commit with a ``synchronous_node_count`` below 1, unless strict mode raises it to 1."""
    if dynamic.is_quorum and not dynamic.synchronous_node_count:
        count = dynamic.settings["synchronous_node_count"]
        yield Problem(count, fix=count.set_to(1))


@NO_SPARE_SYNC_STANDBY
def check_spare_standby(deployment: Deployment) -> Iterator[Problem]:
    """Report strict mode with only one standby that can be synchronous.

    The problem is marked as not certain, because the user may have chosen durability over availability.
    """
    for node, standbys in _synchronous_nodes(deployment):
        if standbys == 1 and node.dynamic.is_strict:
            yield Problem(node.dynamic.settings["synchronous_mode_strict"], is_certain=False)


@ReviewRule(
    name="patroni-volatile-data",
    title="The data directory does not survive a reboot",
    severity="warning",
    summary="data_dir is {value}",
    consequence="A reboot usually empties that directory.",
    correction="Move the data to a persistent disk.",
    source="file-hierarchy(7)",
    example=RuleExample(
        cluster="patroni", files="db*.yml", bad="  data_dir: /tmp/data", good="  data_dir: /srv/data"
    ),
    needs_restart=True,
)
@each_patroni
def check_data_directory(node: PatroniNode) -> Iterator[Problem]:
    """Report a ``data_dir`` in a directory that is usually kept in memory or emptied at boot."""
    if _VOLATILE.fullmatch(node.postgresql["data_dir"].text):
        yield Problem(node.postgresql["data_dir"])
