"""Imports repmgr containers: Bitnami's postgresql-repmgr, and images that have their own repmgr.conf.

Source: the scripts of the image bitnami/postgresql-repmgr.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final

from outlast._internal.deployment.compose.container import Container
from outlast._internal.deployment.compose.roles import MANAGED, ContainerRole
from outlast._internal.deployment.compose.variables import Text
from outlast._internal.systems.repmgr.importer import take_repmgr_conf
from outlast._internal.translate.compose.readers import ContainerCluster
from outlast._internal.translate.compose.server_settings import take_server_settings
from outlast.plugins.postgres import sdk as pg
from outlast.sdk import ConfigError, Source, shown

BITNAMI_VARIABLES: Final = {
    "REPMGR_RECONNECT_ATTEMPTS": ("reconnect_attempts", 3),
    "REPMGR_RECONNECT_INTERVAL": ("reconnect_interval", 5),
    "REPMGR_DEGRADED_MONITORING_TIMEOUT": ("degraded_monitoring_timeout", 5),
    "REPMGR_MASTER_RESPONSE_TIMEOUT": ("async_query_timeout", 20),
}
"""Maps each of these variables of Bitnami's image to its repmgr.conf setting and the image's default value."""

_FENCING: Final = (
    "child_nodes_check_interval",
    "child_nodes_connected_min_count",
    "child_nodes_disconnect_timeout",
)
_PARTNERS: Final = re.compile(r"(PRIMARY|MASTER|UPSTREAM)_(HOST|NODE)$|PARTNER_NODES|PEERS")
_HINTED: Final = 4
"""The low ``ContainerRole.strength`` of a container whose only sign of repmgr is a general ``REPMGR_*`` variable.

This is weak evidence, because a client may also have such a variable, for example a password.
"""

_CONNECT_TIMEOUT_S: Final = 5
_DEFAULT: Final = "the Bitnami image's default"
_YES: Final = ("yes", "true", "1")


class RepmgrContainers:
    """Imports containers that run repmgrd."""

    starts = r"repmgrd|(?<=postgresql-repmgr/)run\.sh"

    def role(self, container: Container, project: Sequence[Container]) -> ContainerRole | None:
        """Classify the container as the witness or as a node, or return None if it shows no sign of repmgr.

        Nodes that refer to each other in variables such as ``REPMGR_PARTNER_NODES`` form one cluster, which
        is named after the first of those containers.
        """
        variable = next(
            (
                value
                for key, value in container.env.items()
                if re.match("REPMGR_(NODE|PRIMARY|PARTNER|ROLE)", key)
            ),
            None,
        )
        found = container.find(r"\brepmgrd?\b.*(register|clone|-f )")
        installs = container.stage is not None and any("repmgr" in run.text for run in container.stage.runs)
        if not (
            variable is not None
            or found
            or installs
            or "repmgr" in container.labels
            or _configuration(container)
        ):
            hint = next((value for key, value in container.env.items() if key.startswith("REPMGR_")), None)
            return None if hint is None else ContainerRole(_HINTED, hint.at)
        at = container.image.at if "repmgr" in container.image else found.at if found else container.at
        name = str(container.variable("REPMGR_NODE_NAME") or "")
        kind = container.variable("REPMGR_NODE_TYPE")
        if kind == "witness" or (not kind and "witness" in container.name):
            return ContainerRole(MANAGED, at, kind="witness", name=name or container.name)
        return ContainerRole(MANAGED, at, cluster=_first_partner(container, project), name=name)

    def read(self, cluster: ContainerCluster, draft: pg.Draft) -> None:
        """Import the containers' configuration into ``draft``, the cluster file that is being built.

        This covers the initial primary, repmgr's witness server, the nodes' priorities, repmgrd's settings and the
        PostgreSQL parameters.
        """
        for witness in cluster.others.get("witness", [])[:1]:
            draft.service("witness", witness.name, witness.at)
            draft.accept(witness.at, "the repmgr witness")
        for container, nodes in cluster.nodes.items():
            first = container.variable("REPMGR_PRIMARY_HOST", "REPLICATION_PRIMARY_HOST", "PRIMARY_HOST")
            for other, theirs in cluster.nodes.items() if first else ():
                if (
                    first
                    and other.is_named_in(first)
                    and not any(node.role == "primary" for node in draft.nodes)
                ):
                    theirs[0].role = "primary"
                    draft.read(pg.Fact.ROLES, first.at)
                    draft.accept(first.at, f"{theirs[0].name} starts as the primary")
            is_bitnami = "postgresql-repmgr" in container.labels or bool(
                container.variable("REPMGR_PARTNER_NODES", "REPMGR_NODE_NETWORK_NAME")
            )
            for node in nodes:
                if value := container.variable("REPMGR_NODE_PRIORITY", "NODE_PRIORITY"):
                    node.priority = _number(value)
                    draft.accept(value.at, f"used as the priority of {node.name}")
                if is_bitnami:
                    _take_variables(draft, container, node)
                if (
                    not _take_configuration(draft, container, node)
                    and not is_bitnami
                    and container is cluster.primary
                ):
                    draft.unknown(pg.Fact.TIMING, "set in a repmgr.conf that was not found", container.at)
                    draft.warn(
                        container.at,
                        f"the repmgr.conf of {container.name} was not found; import it as well, or use --set",
                    )
        if missing := next(
            (name for name in cluster.primary.missing if re.search("repmgr.*conf|env|Dockerfile", name)), None
        ):
            draft.unknown(pg.Fact.TIMING, f"may be set in {missing}, which is missing", missing.at)
        take_server_settings(cluster, draft)


def _first_partner(container: Container, project: Sequence[Container]) -> str:
    """Return the name of the first container in the same group as ``container``.

    A group consists of the containers that name each other, directly or indirectly, in variables that match
    ``_PARTNERS``. Return "" if no such variable in the project names a container.
    """
    named = {
        container: " ".join(value for key, value in container.env.items() if _PARTNERS.search(key))
        for container in project
    }
    if not any(other.is_named_in(text) for text in set(named.values()) for other in project):
        return ""
    linked = [container]
    for member in linked:
        linked += [
            other
            for other in project
            if other not in linked and (other.is_named_in(named[member]) or member.is_named_in(named[other]))
        ]
    return min(linked, key=project.index).name


def _configuration(container: Container) -> Source | None:
    return container.configuration(
        lambda source: (
            re.search(r"(?m)^\s*(node_id|promote_command|reconnect_attempts)\s*=", source.text) is not None
        )
    )


def _take_configuration(draft: pg.Draft, container: Container, node: pg.DraftNode) -> bool:
    source = _configuration(container)
    if source is None:
        return False
    try:
        take_repmgr_conf(draft, source, node)
    except ConfigError:
        if "$" not in source.text and "{{" not in source.text:
            raise
        return False  # the file is a template that is filled in at run time
    return True


def _number(value: Text) -> int:
    if not re.fullmatch("-?[0-9]{1,9}", value):
        raise value.at.error(f"must be an integer, got {shown(value)}")
    return int(value)


def _take_variables(draft: pg.Draft, container: Container, node: pg.DraftNode) -> None:
    """Import the variables that Bitnami's image writes to repmgr.conf. A mounted file overrides them."""

    def take(value: Text, name: str, setting: int | str) -> None:
        draft.take(value.at, ("repmgr", name), setting, precedence=pg.Precedence.WEAK)

    for variable, (name, default) in BITNAMI_VARIABLES.items():
        draft.default(("repmgr", name), default, _DEFAULT)
        if value := container.variable(variable):
            take(value, name, _number(value))
    draft.default(("repmgr", "conninfo"), f"connect_timeout={_CONNECT_TIMEOUT_S}", _DEFAULT)
    if value := container.variable("REPMGR_CONNECT_TIMEOUT"):
        take(value, "conninfo", f"connect_timeout={_number(value)}")
    if value := container.variable("REPMGR_FAILOVER"):
        take(value, "failover", value.lower())
    if (value := container.variable("REPMGR_PRIMARY_VISIBILITY_CONSENSUS")) and value.lower() in _YES:
        take(value, "primary_visibility_consensus", "on")
    if (value := container.variable("REPMGR_FENCE_OLD_PRIMARY")) and value.lower() in _YES:
        take(value, "child_nodes_disconnect_command", "fence")
        for name in _FENCING:
            if value := container.variable(f"REPMGR_{name.upper()}"):
                take(value, name, _number(value))
    if value := container.variable("REPMGR_NODE_LOCATION"):
        node.tags["location"] = str(value)
        draft.accept(value.at, f"used as the location of {node.name}")
