"""Review rules for how long a Kubernetes operator waits to fail over, and whether an isolated primary stops in time."""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import replace
from typing import Final

from outlast._internal.base.wording import joined
from outlast._internal.deployment.model.patroni_dynamic import effective_timing
from outlast._internal.deployment.operators.cloudnative import CloudNativeCluster
from outlast._internal.deployment.operators.cloudnative_timing import NODE_LOSS_NOTICED_S
from outlast._internal.deployment.operators.cluster import OperatedCluster
from outlast._internal.deployment.operators.patroni import PatroniOperatedCluster
from outlast._internal.review.rule import Problem, ReviewRule
from outlast._internal.review.rules.deployment.shared import PATRONI_TIMING
from outlast._internal.review.rules.kubernetes.checks import ManifestCheck, manifest_example

_LONG_WAIT_S: Final = 60
_EARLIER_FAILOVER: Final = "A shorter disturbance then causes a failover."
_USUAL_PARTS: Final = "the time to notice that, the delays in the manifest, and the promotion"
_FAILOVER_SOURCE: Final = "CloudNativePG's manual, \"Automated failover\"; Patroni's ha.py"
_ISOLATION_CHECK: Final = ("spec", "probes", "liveness", "isolationCheck", "enabled")


@ReviewRule(
    name="operator-paused",
    title="Automatic failover is turned off in a manifest",
    severity="error",
    summary="{key} is {value}, which turns automatic failover off",
    consequence="No standby is promoted when the primary fails.",
    correction="Remove the setting once the maintenance is over.",
    source="CloudNativePG's internal/controller/cluster_controller.go, reconcile; Patroni's ha.py, "
    "is_healthiest_node",
    example=manifest_example("      pause: true", "      pause: false", cluster="crunchy"),
)
@ManifestCheck
def check_automatic_failover(cluster: OperatedCluster) -> Iterator[Problem]:
    """Report that automatic failover is off. A cluster without standbys is skipped, because it cannot fail over."""
    if (at := cluster.disabled_failover) is not None and cluster.has_standbys:
        yield Problem(at)


@PATRONI_TIMING
@ManifestCheck
def check_patroni_timing(cluster: OperatedCluster) -> Iterator[Problem]:
    """Report timeouts that Patroni will adjust. The operators do not correct them first."""
    if not isinstance(cluster, PatroniOperatedCluster):
        return
    asked = cluster.asked_timing
    changed = {key: used for key, used in effective_timing(asked).items() if used != asked[key]}
    if changed:
        stated = (cluster.values.at(*cluster.TIMING[key]) for key in (*changed, *asked))
        effect = f"It runs with {joined([f'{key} {used}' for key, used in changed.items()])} instead."
        yield Problem(next(filter(None, stated)), {**asked, "effect": effect})


@ReviewRule(
    name="failover-exceeds-rto",
    title="A failover takes longer than --rto allows",
    severity="error",
    summary="A failover {takes}, but the RTO is {rto} s ({key} is {value})",
    consequence="When the primary's node fails, the waits are: {parts}.",
    correction="{remedy}, or accept a longer downtime.",
    cost=_EARLIER_FAILOVER,
    usual_words={"takes": "takes longer", "remedy": "Lower it", "parts": _USUAL_PARTS},
    source=_FAILOVER_SOURCE,
    example=replace(manifest_example("  failoverDelay: 120", "  failoverDelay: 0"), rto_s=120),
)
@ManifestCheck
def check_failover_against_rto(cluster: OperatedCluster) -> Iterator[Problem]:
    """Report a failover that can take longer than the RTO.

    The failover time is a range, because it depends on how soon the failure is noticed. The problem is an error
    only if even the shortest time in that range reaches the RTO.
    """
    if cluster.rto_s is None or not cluster.has_standbys:
        return
    wait = cluster.failover_wait
    if wait.longest_s <= cluster.rto_s:
        return
    is_certain = wait.shortest_s >= cluster.rto_s
    takes = f"takes more than {wait.shortest_s:g} s" if is_certain else f"can take {wait.longest_s:g} s"
    words = {"takes": takes, "rto": f"{cluster.rto_s:g}", "parts": wait.parts}
    if isinstance(cluster, CloudNativeCluster) and wait.longest_s - wait.setting.value > cluster.rto_s:
        first = "Lower it and" if wait.setting.value else "Lower"
        words["remedy"] = f"{first} the controller manager's --node-monitor-grace-period"
    yield Problem(wait.setting.at, words, is_certain=is_certain)


@ReviewRule(
    name="failover-delayed",
    title="An operator's failover starts late",
    severity="warning",
    summary="{key} is {value}, so a failover can take {seconds} s",
    consequence="When the primary's node fails, the waits are: {parts}.",
    correction="Lower it, or state the downtime that you accept with --rto.",
    cost=_EARLIER_FAILOVER,
    usual_words={"parts": _USUAL_PARTS},
    source=_FAILOVER_SOURCE,
    example=manifest_example("  failoverDelay: 120", "  failoverDelay: 0"),
)
@ManifestCheck
def check_failover_delay(cluster: OperatedCluster) -> Iterator[Problem]:
    """Report a long failover delay. If the user gave an RTO, the rule failover-exceeds-rto applies instead."""
    if cluster.rto_s is not None:
        return
    wait = cluster.failover_wait
    if wait.setting.value >= _LONG_WAIT_S and cluster.has_standbys:
        yield Problem(wait.setting.at, {"seconds": f"{wait.longest_s:g}", "parts": wait.parts})


@ReviewRule(
    name="shutdown-exceeds-rto",
    title="A pod's smart shutdown can take longer than --rto allows",
    severity="warning",
    summary="{key} is {value}, so deleting the primary's pod can stop new connections for {seconds} s "
    "({shutdown} s for the shutdown and {rest} s to replace it), but the RTO is {rto} s",
    consequence="Before a failover can start, the primary waits for its sessions to end, which those of a pool do not.",
    correction="Set it to 0{further}.",
    cost="Open transactions are then rolled back when a pod stops.",
    usual_words={"further": ""},
    source='CloudNativePG\'s manual, "Postgres Instance Manager", "Shutdown control"',
    example=replace(manifest_example("  smartShutdownTimeout: 180", "  smartShutdownTimeout: 0"), rto_s=90),
)
@ManifestCheck
def check_shutdown_against_rto(cluster: OperatedCluster) -> Iterator[Problem]:
    """Report that deleting the primary's pod can exceed the RTO because of the smart shutdown (180 s by default).

    The downtime is the shutdown time plus the time to replace the primary. The waits for detecting a lost node are
    left out, because the node stays up when a pod is deleted.
    """
    if not isinstance(cluster, CloudNativeCluster) or cluster.rto_s is None:
        return
    shutdown, wait = cluster.smart_shutdown, cluster.failover_wait
    rest_s = cluster.times.replacement_s - (0 if cluster.has_standbys else wait.setting.value)
    if not shutdown.value or shutdown.value + rest_s <= cluster.rto_s:
        return
    is_enough = rest_s <= cluster.rto_s
    if not is_enough and shutdown.value <= cluster.rto_s and cluster.has_standbys:
        return  # the failover is to blame, and failover-exceeds-rto reports it
    times = {
        "seconds": shutdown.value + rest_s,
        "shutdown": shutdown.value,
        "rest": rest_s,
        "rto": cluster.rto_s,
    }
    words = {key: f"{seconds:g}" for key, seconds in times.items()}
    yield Problem(
        shutdown.at, {**words, "further": "" if is_enough else ". That alone does not meet the RTO"}
    )


@ReviewRule(
    name="stall-exceeds-rto",
    title="A stalled primary is waited for longer than --rto allows",
    severity="warning",
    summary="{key} is {value}, so a primary that is slow to {action} is not replaced for up to {seconds} s",
    consequence="Archiving that lags, or a long crash recovery, then makes the downtime exceed the RTO.",
    correction="Lower it to the downtime that you can accept.",
    cost="A standby can then be promoted without the last asynchronous commits, and the archive can lack WAL.",
    usual_words={"action": "stop or to recover"},
    source="CloudNativePG's manual, \"RTO and RPO impact\"; Patroni's primary_start_timeout",
    example=replace(manifest_example("  switchoverDelay: 3600", "  switchoverDelay: 60"), rto_s=90),
    is_trade_off=True,
)
@ManifestCheck
def check_stall_against_rto(cluster: OperatedCluster) -> Iterator[Problem]:
    """Report that the operator can wait longer than the RTO for the primary to stop or to recover.

    The default waits are long, because they favour durability over availability.
    """
    if cluster.rto_s is None or not cluster.has_standbys:
        return
    if (wait := cluster.stalled_primary_wait) and wait.value > cluster.rto_s:
        action = "stop" if isinstance(cluster, CloudNativeCluster) else "recover"
        yield Problem(wait.at, {"seconds": f"{wait.value:g}", "action": action})


PRIMARY_NOT_FENCED: Final = ReviewRule(
    name="primary-not-fenced",
    title="An isolated primary does not stop before a standby is promoted",
    severity="warning",
    summary="{key} is {value}, so an isolated primary {runs}",
    consequence="Clients that still reach it write to a second primary. Without synchronous replication, those "
    "writes are lost.",
    correction="Remove the setting. The check for isolation exists from CloudNativePG 1.27.",
    cost="A primary that reaches neither the API server nor another instance for 30 s is then restarted.",
    usual_words={"runs": "keeps running"},
    source='CloudNativePG\'s manual, "Postgres Instance Manager", "Primary Isolation"',
    example=manifest_example(
        "  probes: {liveness: {isolationCheck: {enabled: false}}}",
        "  probes: {liveness: {isolationCheck: {enabled: true}}}",
    ),
)


@PRIMARY_NOT_FENCED
@ManifestCheck
def check_fencing(cluster: OperatedCluster) -> Iterator[Problem]:
    """Report that an isolated primary can keep running after a standby is promoted.

    The liveness probe must fail before the operator considers the node lost and promotes a standby.
    """
    if not isinstance(cluster, CloudNativeCluster) or not cluster.has_standbys:
        return
    pinger = cluster.values.at("metadata", "annotations", "alpha.cnpg.io/livenessPinger")
    if re.search(r'"enabled"\s*:\s*false', pinger.text):  # the annotation overrides the field
        yield Problem(pinger)
        return
    if not pinger and not cluster.values.switch(*_ISOLATION_CHECK, default=True):
        yield Problem(cluster.values.at(*_ISOLATION_CHECK))
        return
    timeout = cluster.liveness_timeout
    if timeout.value > NODE_LOSS_NOTICED_S[1] + cluster.failover_wait.setting.value:
        yield Problem(timeout.at, {"runs": f"keeps running for {timeout.value:g} s"})


@ReviewRule(
    name="smart-shutdown",
    title="An isolated primary serves its sessions during its smart shutdown",
    severity="warning",
    summary="{key} is {value}, so an isolated primary keeps its sessions for {seconds} s, beside the new one",
    consequence="There are two primaries. Without synchronous replication, the old one's commits are lost.",
    correction="Set it to 0.",
    cost="Open transactions are then rolled back when a pod stops.",
    source="CloudNativePG's pkg/management/postgres/instance.go, TryShuttingDownSmartFast; cloudnative-pg#11280",
    example=manifest_example("  smartShutdownTimeout: 180", "  smartShutdownTimeout: 0"),
    is_trade_off=True,
)
@ManifestCheck
def check_smart_shutdown(cluster: OperatedCluster) -> Iterator[Problem]:
    """Report a smart shutdown that keeps an isolated primary's sessions open after a standby is promoted.

    The kubelet stops an isolated primary like any other pod, so the smart shutdown applies.
    """
    if not isinstance(cluster, CloudNativeCluster) or not cluster.has_standbys or cluster.is_replica:
        return
    shutdown = cluster.smart_shutdown
    promoted_s = NODE_LOSS_NOTICED_S[0] + cluster.failover_wait.setting.value
    if shutdown.value and cluster.liveness_timeout.value + shutdown.value > promoted_s:
        yield Problem(shutdown.at, {"seconds": f"{shutdown.value:g}"}, shutdown.at.set_to(0))


@ReviewRule(
    name="api-outage-demotes",
    title="An outage of the API server demotes Patroni's primary",
    severity="warning",
    summary="{key} is {value}, so writes stop while the Kubernetes API server is unavailable",
    consequence="Patroni keeps its leader key there, and demotes a primary that cannot renew it.",
    correction="Set failsafe_mode to true (from Patroni 3.0).",
    cost="During such an outage, the primary stays only while it reaches every other member.",
    source="Patroni's manual, \"DCS Failsafe Mode\"; Zalando's enable_patroni_failsafe_mode",
    example=manifest_example("    failsafe_mode: false", "    failsafe_mode: true", cluster="zalando"),
    is_trade_off=True,
)
@ManifestCheck
def check_failsafe(cluster: OperatedCluster) -> Iterator[Problem]:
    """Report that Patroni's failsafe_mode is off, as it is by default."""
    if (
        isinstance(cluster, PatroniOperatedCluster)
        and not cluster.failsafe_mode.is_on
        and not cluster.is_replica
    ):
        yield Problem(cluster.failsafe_mode)
