"""The settings with which a user holds a standby back on purpose: a delay, or a bar on its promotion.

A delayed standby protects against mistakes, and a barred one may be too small or too far away to lead. No lab can show
either, so a patch never lifts them.
"""

from __future__ import annotations

import math
from collections.abc import Iterator
from typing import Final, NamedTuple

from outlast._internal.deployment.formats.conf_units import as_seconds
from outlast._internal.deployment.formats.patroni import parse_bool
from outlast._internal.deployment.formats.settings import FileSetting
from outlast._internal.deployment.formats.unknown import is_known, skipping_unknown
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.model.patroni import PatroniNode
from outlast._internal.deployment.model.repmgr import RepmgrNode

DELAY: Final = "recovery_min_apply_delay"
_TAGS_OF_DELAYED: Final = ("nosync", "noloadbalance", "nostream")


class Protection(NamedTuple):
    """One setting that holds a node back.

    Attributes:
        node: The host of the node, or else what its file calls it.
        strength: The length of a delay in seconds, and 1 for any other setting.
    """

    node: str
    name: str
    strength: float = 1.0


def lifted_protection(before: Deployment, after: Deployment) -> str | None:
    """Return a protection that a change removes or weakens, as "NAME on NODE", or None."""
    kept = {(own.node, own.name): own.strength for own in protections(after)}
    for own in protections(before):
        if kept.get((own.node, own.name), 0) < own.strength:
            return f"{own.name} on {own.node}"
    return None


def protections(deployment: Deployment) -> list[Protection]:
    found: list[Protection] = []
    for node in deployment.patroni.nodes:
        with skipping_unknown:
            found.extend(_of_patroni(node))
    for host, server in deployment.plain_servers.items():
        with skipping_unknown:
            found.extend(_delay(host, server.parameters[DELAY]))
    for repmgr in deployment.repmgr_nodes:
        with skipping_unknown:
            found.extend(_of_repmgr(repmgr, deployment))
    for keeper in deployment.keepers:
        with skipping_unknown:
            if deployment.formation.priority(keeper.name) == 0:
                found.append(Protection(keeper.settings.host, "the candidate priority 0"))
    for pgpool in deployment.pgpools:
        for number, backend in enumerate(pgpool.backends):
            with skipping_unknown:
                if "disallow_to_failover" in backend["backend_flag"].word:
                    name = f"DISALLOW_TO_FAILOVER for backend {number}"
                    found.append(Protection(pgpool.settings.host, name))
    return found


def patroni_delay_s(node: PatroniNode) -> float:
    """Return how long a node delays its replay, wherever that is set."""
    settings = (node.postgresql[f"recovery_conf.{DELAY}"], node.parameters[DELAY])
    return max(map(_seconds, settings))


def is_repmgr_delayed(node: RepmgrNode, deployment: Deployment) -> bool:
    """Return whether a node delays its replay, or will after its next clone."""
    server = deployment.plain_servers.get(node.settings.host)
    return bool(_seconds(node[DELAY]) or (server and _seconds(server.parameters[DELAY])))


def is_meant(tag: FileSetting) -> bool:
    """Return whether the user meant to set a tag. Patroni also takes a quoted "false" for true."""
    return not (
        isinstance(tag.value, str) and str(tag.path[-1]).startswith("no") and parse_bool(tag.value) is False
    )


def _of_patroni(node: PatroniNode) -> Iterator[Protection]:
    host, local = node.service.host.name or node.label, node.local
    delay_s = patroni_delay_s(node)
    if (tag := local.barring_tag("failover")) and (is_meant(tag) or delay_s):
        yield Protection(host, "the bar on promotion")
    if delay_s:
        yield Protection(host, DELAY, delay_s)
        if local.barring_tag("sync"):
            yield Protection(host, "the bar on becoming synchronous")
        yield from (
            Protection(host, name) for name in _TAGS_OF_DELAYED if local.settings[f"tags.{name}"].value
        )


def _of_repmgr(node: RepmgrNode, deployment: Deployment) -> Iterator[Protection]:
    host = node.settings.host
    yield from _delay(host, node[DELAY], f"repmgr's {DELAY}")
    if node.number("priority") <= 0:
        yield Protection(host, "priority=0")
    # manual is also the default, which shows no intention unless the node is delayed.
    if node["failover"].word == "manual" or (not node.is_automatic and is_repmgr_delayed(node, deployment)):
        yield Protection(host, "failover=manual")


def _delay(host: str, at: FileSetting, name: str = DELAY) -> Iterator[Protection]:
    if delay_s := _seconds(at):
        yield Protection(host, name, delay_s)


def _seconds(at: FileSetting) -> float:
    if at and not is_known(at):
        return math.inf
    return max(as_seconds(at.text, "ms") or 0.0, 0.0)
