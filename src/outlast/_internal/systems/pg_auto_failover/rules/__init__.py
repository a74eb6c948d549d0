"""Applies the review's rules for all cluster managers to pg_auto_failover's files."""

from __future__ import annotations

from collections.abc import Iterator

from outlast._internal.deployment.formats.conf_units import as_boolean
from outlast._internal.deployment.formats.formation import PRIORITY
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.review.comparing import repeated
from outlast._internal.review.rule import Problem
from outlast._internal.review.rules.deployment.shared import (
    DUPLICATE_IDENTITY,
    NEVER_PROMOTED,
    NO_CANDIDATE,
    SYNTAX,
)


@SYNTAX
def check_syntax(deployment: Deployment) -> Iterator[Problem]:
    """Report a pg_autoctl.cfg that pg_autoctl refuses."""
    for node in deployment.autoctl_nodes:
        for at, reason in node.errors():
            yield Problem(at, {"reason": reason})


@DUPLICATE_IDENTITY
def check_names(deployment: Deployment) -> Iterator[Problem]:
    """Report two data nodes with the same name."""
    yield from repeated(node["pg_autoctl.name"] for node in deployment.keepers)


@NO_CANDIDATE
def check_candidates(deployment: Deployment) -> Iterator[Problem]:
    """Report a monitor that checks no node, and the priorities of 0 if fewer than two nodes have another."""
    if deployment.monitor:
        checks = deployment.monitor.timeout("enable_health_checks")
        if as_boolean(checks.text) is False:
            yield Problem(checks, fix=checks.set_to("on"))
    barred, candidates = _barred_nodes(deployment)
    if candidates < 2:
        yield from barred


@NEVER_PROMOTED
def check_priorities(deployment: Deployment) -> Iterator[Problem]:
    """Report the priorities of 0 that still leave a node to promote."""
    barred, candidates = _barred_nodes(deployment)
    if candidates >= 2:
        yield from barred


def _barred_nodes(deployment: Deployment) -> tuple[list[Problem], int]:
    """Return a problem for each node that is never promoted, and the number of the other nodes."""
    formation = deployment.formation
    barred = [
        Problem(at, {"key": f"The {PRIORITY} of {name}"})
        for name, at in formation.listed_nodes.items()
        if not formation.priority(name)
    ]
    return barred, len(formation.listed_nodes) - len(barred)
