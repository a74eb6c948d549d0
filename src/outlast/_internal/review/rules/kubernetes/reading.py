"""Rules for manifest values that are unknown, or that Kubernetes or the operator rejects or ignores."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from outlast._internal.base.wording import joined, plural
from outlast._internal.deployment.formats.hba import REPLICATION, include_of, parse_rule
from outlast._internal.deployment.formats.settings import FileSetting
from outlast._internal.deployment.formats.unknown import UnknownCause, UnknownValueError
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.operators.cluster import OperatedCluster
from outlast._internal.deployment.operators.crunchy import CrunchyCluster
from outlast._internal.deployment.operators.resource import WrongTypeError
from outlast._internal.deployment.operators.zalando import ZalandoCluster
from outlast._internal.review.rule import Problem, ReviewRule
from outlast._internal.review.rules.kubernetes.checks import ManifestCheck, manifest_example, obstacles
from outlast._internal.review.unreviewable.steps import REVIEW_INPUT, argument

_KEYS_SHOWN: Final = 3


@ReviewRule(
    name="manifest-unknown",
    title="Values of a manifest are not known until it is rendered",
    severity="note",
    summary="Not reviewed: {unknown}",
    consequence="",
    correction="To review the final values, run:\n  {command}",
    usual_words={
        "unknown": "settings that an overlay, a variable or a template decides",
        "command": f"kubectl kustomize DIRECTORY | {REVIEW_INPUT}",
    },
    source="Outlast applies no patch, and renders nothing",
    example=manifest_example("  instances: ${INSTANCES}", "  instances: 3"),
)
def check_known(deployment: Deployment) -> Iterator[Problem]:
    """Report the settings whose values are unknown, so that the user knows what the review has not covered."""
    if not (cluster := deployment.operated):
        return
    unknown = [found for found in obstacles(cluster) if isinstance(found, UnknownValueError)]
    unknown += [found for section in cluster.PARAMETERS for found in cluster.values.unknown_below(*section)]
    if not unknown:
        return
    keys: dict[UnknownCause, list[str]] = defaultdict(list)
    for found in unknown:
        if found.at.key not in keys[found.cause]:
            keys[found.cause].append(found.at.key)
    overlay = next(iter(keys)).overlay
    command = f"kubectl get {cluster.LIVE_RESOURCES} -A -o yaml"
    if overlay and all(cause.overlay for cause in keys):
        command = f"kubectl kustomize {argument(Path(overlay))}"
    causes = [f"{_some(names)} ({cause.reason})" for cause, names in list(keys.items())[:_KEYS_SHOWN]]
    words = {"unknown": "; ".join(causes), "command": f"{command} | {REVIEW_INPUT}"}
    yield Problem(cluster.values.place(), words)


def _some(keys: list[str]) -> str:
    rest = len(keys) - _KEYS_SHOWN
    return joined([*keys[:_KEYS_SHOWN], plural(rest, "other setting")] if rest > 0 else keys)


WRONG_TYPE: Final = ReviewRule(
    name="manifest-type",
    title="A value of a manifest has the wrong type",
    severity="error",
    summary="{key} must be {expected}",
    consequence="Kubernetes rejects the resource.",
    correction="Correct the value.",
    source="The operator's CustomResourceDefinition; kubectl apply --dry-run=server",
    example=manifest_example("      max_connections: 200", '      max_connections: "200"'),
)


@WRONG_TYPE
def check_types(deployment: Deployment) -> Iterator[Problem]:
    """Report manifest values of the wrong type. Only the values that some rule reads are checked."""
    if cluster := deployment.operated:
        for found in obstacles(cluster):
            if isinstance(found, WrongTypeError):
                yield Problem(found.at, {"expected": found.expected})


@WRONG_TYPE
@ManifestCheck
def check_parameter_types(cluster: OperatedCluster) -> Iterator[Problem]:
    """Report PostgreSQL parameters that are not quoted as strings.

    Crunchy's operator is skipped, because its resource accepts any type. kubectl reads an unquoted on or off as a
    boolean, but Kustomize quotes these words. Booleans are therefore not reported if there is a Kustomize overlay.
    """
    if isinstance(cluster, CrunchyCluster):
        return
    for at in cluster.values.known_below(*cluster.PARAMETERS[0]):
        is_switch = isinstance(at.value, bool)
        if isinstance(at.value, int | float) and not (is_switch and cluster.values.overlays):
            yield Problem(at, {"expected": "in quotes"}, at.set_to(at.word), is_certain=not is_switch)


@ReviewRule(
    name="manifest-misplaced-key",
    title="A key for synchronous replication is in the wrong section",
    severity="error",
    summary="{key} belongs at {right}",
    consequence="It has no effect there, or the resource is rejected.",
    correction="Move it to {right}.",
    source="The operator's CustomResourceDefinition; Patroni's config.py, which skips unknown keys",
    example=manifest_example(
        "      postgresql:\n        synchronous_mode: true",
        "      synchronous_mode: true",
        cluster="crunchy",
    ),
)
@ManifestCheck
def check_key_sections(cluster: OperatedCluster) -> Iterator[Problem]:
    """Report a known key in the wrong section. Other spellings match too: synchronousMode for synchronous_mode."""
    rights = {_plain(key): (*section, key) for key, section in cluster.KEY_SECTIONS.items()}
    sections = {
        path[:depth] for path in (*cluster.PARAMETERS, *rights.values()) for depth in range(1, len(path) + 1)
    }
    for section in sorted(sections):
        for at in cluster.values.known_below(*section):
            right = rights.get(_plain(str(at.path[-1])))
            if right and at.path != right and _asks_for_something(at) and not cluster.values.at(*right):
                yield Problem(at, {"right": ".".join(map(str, right))})


def _plain(key: str) -> str:
    return key.lower().replace("_", "").replace("-", "")


def _asks_for_something(at: FileSetting) -> bool:
    return at.word not in ("", "off", "0", "{}")


OVERRIDDEN: Final = ReviewRule(
    name="operator-overrides",
    title="The operator replaces a setting of Patroni",
    severity="warning",
    summary="{key} is {value}, but the operator replaces it with {used}",
    consequence="The setting has no effect.",
    correction="Use {right} instead.",
    source="Crunchy's and Percona's internal/patroni/config.go, DynamicConfiguration, and "
    "internal/pgbackrest/postgres.go",
    example=manifest_example(
        "    dynamicConfiguration:\n      ttl: 40",
        "    leaderLeaseDurationSeconds: 40\n    dynamicConfiguration:",
        cluster="crunchy",
        replaces="    dynamicConfiguration:",
    ),
)


@OVERRIDDEN
@ManifestCheck
def check_overridden_timeouts(cluster: OperatedCluster) -> Iterator[Problem]:
    """Report a ``ttl`` or ``loop_wait`` that the operator overrides with a dedicated field of the resource."""
    if not isinstance(cluster, CrunchyCluster):
        return
    for key in ("ttl", "loop_wait"):
        at, used = cluster.dynamic(key), cluster.asked_timing[key]
        if at.number(used) != used:
            yield Problem(at, {"used": used, "right": ".".join(map(str, cluster.TIMING[key]))})


@OVERRIDDEN
@ManifestCheck
def check_overridden_archiving(cluster: OperatedCluster) -> Iterator[Problem]:
    """Report archive settings that the operator overrides, because it manages WAL archiving itself.

    The value of archive_command is not shown, because it may contain a password.
    """
    if not isinstance(cluster, CrunchyCluster):
        return
    mode, command = (
        cluster.dynamic("postgresql", "parameters", key) for key in ("archive_mode", "archive_command")
    )
    if mode and not mode.is_on:
        yield Problem(mode, {"used": "on", "right": "spec.backups"})
    if command:
        yield Problem(command, {"value": "set", "used": "its own command", "right": "spec.backups"})


@ReviewRule(
    name="hba-replaces-defaults",
    title="Your pg_hba replaces the operator's rule for replication",
    severity="error",
    summary="{key} replaces the default rules, and admits no replication from another pod",
    consequence="No standby can stream from the primary, or be cloned from it. The database all does not match "
    "replication.",
    correction='Add "hostssl replication standby all md5", with your replication_username if that is not standby.',
    source="Zalando's pkg/cluster/k8sres.go, generateSpiloJSONConfiguration; Spilo's configure_spilo.py",
    example=manifest_example(
        "    pg_hba: [local all all trust, hostssl all all all md5]",
        "    pg_hba: [local all all trust, hostssl replication standby all md5, hostssl all all all md5]",
        cluster="zalando",
    ),
)
@ManifestCheck
def check_replication_rule(cluster: OperatedCluster) -> Iterator[Problem]:
    """Report a Zalando pg_hba that admits no standby. Other operators put their own rules before the user's."""
    if not isinstance(cluster, ZalandoCluster):
        return
    lines = [cluster.values.at(*path).text for path in cluster.values.entries(*cluster.DYNAMIC, "pg_hba")]
    if not lines or any(map(_may_admit_standby, lines)):
        return
    if cluster.has_standbys and not cluster.parameter("hba_file"):
        yield Problem(cluster.dynamic("pg_hba"))


def _may_admit_standby(line: str) -> bool:
    """Return whether a pg_hba line may allow replication over TCP.

    Even a loopback address counts, because a sidecar proxy may forward a standby's connection over the loopback
    interface.
    """
    try:
        rule = parse_rule(line)
    except ValueError:
        return "replication" in line
    if rule is None:
        return bool(include_of(line))
    return (
        rule.kind != "local" and rule.method != "reject" and rule.covers_login(REPLICATION, "") is not False
    )
