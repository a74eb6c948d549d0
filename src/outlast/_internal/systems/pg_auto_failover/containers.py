"""Imports pg_auto_failover containers: the monitor, and each node's formation, priority and quorum membership.

Source: pg_auto_failover's manual, "pg_autoctl create postgres" and "Multi-node Architectures", and the monitor's
``register_node`` function.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from itertools import product
from typing import Final

from outlast._internal.base.config.importers.base import At, shown
from outlast._internal.deployment.compose.container import Container
from outlast._internal.deployment.compose.roles import MANAGED, ContainerRole
from outlast._internal.deployment.compose.variables import Text
from outlast._internal.deployment.formats.values import connection_options, switch
from outlast._internal.systems.pg_auto_failover.section import KEEPER_DEFAULTS, MONITOR_DEFAULTS
from outlast._internal.systems.pg_auto_failover.settings import has_keepalives
from outlast._internal.translate.compose.readers import ContainerCluster
from outlast._internal.translate.compose.server_settings import (
    report_unseen,
    server_parameters,
    take_checksums_and_hba,
)
from outlast._internal.translate.draft import Draft
from outlast._internal.translate.evidence import Fact
from outlast._internal.translate.postgres import take_parameters
from outlast._internal.translate.synchronous import take_sync

_NAME: Final = re.compile(r"pg[_-]?auto[_-]?(failover|ctl)|pgaf|autoctl_node", re.IGNORECASE)
_CREATE: Final = r"pg_autoctl[ \t]+create[ \t]+(monitor|postgres|coordinator|worker)"
_OPTIONS: Final = {
    "candidate-priority": ("PG_AUTOCTL_CANDIDATE_PRIORITY",),
    "replication-quorum": ("PG_AUTOCTL_REPLICATION_QUORUM",),
    "monitor": ("PG_AUTOCTL_MONITOR",),
    "formation": (),
}
"""The options of a node that are imported, each with the variable that pg_autoctl reads instead."""
_MILLISECONDS: Final = {"": 1, "ms": 1, "s": 1000, "min": 60_000}


class PgAutoFailoverContainers:
    """Imports containers that run pg_autoctl, from pg_auto_failover's official image or from any other image."""

    starts = r"pg_autoctl[ \t]+(?:create[ \t]+(?:monitor|postgres|coordinator|worker)|run|node[ \t]+run)"

    def role(self, container: Container, project: Sequence[Container]) -> ContainerRole | None:
        """Classify the container as the monitor, a node or an excluded Citus worker, or return None.

        A node's cluster is named after the node's formation. If the project has several monitors, the name
        also includes the monitor's host.
        """
        is_addressed = any(
            container.is_named_in(_monitor_host(other)) for other in project if other is not container
        )
        words = " ".join([container.labels, *container.env, *container.env.values()])
        found = container.find(r"\bpg_autoctl\b")
        # A --monitor option shows that the image's entrypoint runs pg_autoctl.
        joins = not found and "autoctl_node" in (container.option("monitor") or "")
        if not (found or joins or is_addressed or _NAME.search(words)):
            return None
        at = found.at if found else container.at
        kinds = {found.match[1] for found in container.find_all(_CREATE)}
        kind = kinds.pop() if len(kinds) == 1 else _setting(container, "kind")
        by_name = not kind and "monitor" in f"{container.name} {container.text('hostname')}"
        if kind == "monitor" or is_addressed or by_name:
            return ContainerRole(MANAGED + 1, at, kind="monitor", name=container.name)
        if kind == "worker" or (not kind and "worker" in container.name):
            return ContainerRole(
                MANAGED + 1,
                at,
                excluded="a Citus worker is a separate cluster; only the coordinator's cluster is imported",
            )
        monitors = {_monitor_host(other) for other in project} - {""}
        formation = _setting(container, "formation") or "default"
        cluster = f"{_monitor_host(container)}/{formation}" if len(monitors) > 1 else formation
        return ContainerRole(MANAGED + 1, at, cluster=str(cluster), name=container.name if joins else "")

    def read(self, cluster: ContainerCluster, draft: Draft) -> None:
        """Import the node priorities, the synchronous mode, the server parameters and the timeouts into ``draft``."""
        for container, nodes in cluster.nodes.items():
            priority = _setting(container, "candidate-priority")
            if priority and not (re.fullmatch("[0-9]{1,3}", priority) and int(priority) <= 100):
                draft.warn(
                    priority.at,
                    f"the candidate priority {shown(priority)} is not a number from 0 to 100; the lab uses 50",
                )
            elif priority:
                for node in nodes:
                    node.priority = int(priority)
                    draft.accept(
                        priority.at,
                        f"nodes.{node.name}.priority: {priority}",
                        key=("nodes", node.name, "priority"),
                    )
        _take_sync(cluster, draft)
        parameters = server_parameters(cluster.primary, draft)
        parameters.pop("synchronous_standby_names", None)  # the monitor manages this parameter
        take_parameters(
            draft, {name: str(value) for name, value in parameters.items()}, lambda name: parameters[name].at
        )
        take_checksums_and_hba(cluster.primary, draft)
        monitors = cluster.others.get("monitor", [])
        hosts = " ".join(map(_monitor_host, cluster.nodes))
        for monitor in [other for other in monitors if other.is_named_in(hosts)][:1] or monitors[:1]:
            draft.service("monitor", monitor.name, monitor.at)
            draft.accept(monitor.at, "the pg_auto_failover monitor")
            _take_timing([monitor, *cluster.nodes, *cluster.others.get("job", ())], draft)
        # The lab has one value for all nodes, and must not fence a node that would not fence itself.
        uris = [_setting(node, "monitor") for node in cluster.nodes]
        if (uri := uris[0]) and all(has_keepalives(connection_options(own or "")) for own in uris):
            draft.take(uri.at, ("pg_auto_failover", "monitor_keepalives"), 1)
        if not cluster.primary.find(_CREATE) and not _setting(cluster.primary, "kind"):
            report_unseen(cluster.primary, draft, Fact.SYNC, Fact.TIMING)
        _accept_variables(cluster, draft)


def _accept_variables(cluster: ContainerCluster, draft: Draft) -> None:
    """Note the variables from which an option was read, so that they are not reported as unused."""
    noted = {note.at for note in draft.notes}
    for container, (name, variables) in product(cluster.nodes, _OPTIONS.items()):
        for value in container.variables_behind(name, *variables):
            if value.at not in noted:
                draft.accept(value.at, f"the value of pg_autoctl's --{name}")


def _setting(container: Container, name: str) -> Text | None:
    """Return a setting from pg_autoctl's command-line options, its environment variables, or the node's ini file."""
    if value := container.option(name, *_OPTIONS.get(name, ())):
        return value
    for file in container.files:
        if file.name.endswith(".ini") and (source := file.source):
            key = (
                name.replace("-", "_")
                .replace("monitor", "pguri")
                .replace("formation", r"(?:formation|(?<=\[formation\]\n)name)")
            )
            if line := re.search(rf"(?m)^{key}[ \t]*=[ \t]*(\S+)", source.text):
                return Text(line[1], At(source.file, source.text.count("\n", 0, line.start()) + 1, name))
    return None


def _monitor_host(container: Container) -> str:
    uris = [value for value in container.env.values() if "autoctl_node" in value]
    uri = _setting(container, "monitor") or "".join(uris[:1])
    match = re.search(r"(?:@|://(?![^/]*@)|\bhost=)([\w.-]+)", uri)
    return match[1] if match else ""


def _take_sync(cluster: ContainerCluster, draft: Draft) -> None:
    """Import the effective synchronous mode.

    Unless ``number_sync_standbys`` is set explicitly, the monitor raises that setting to 1 when a second
    standby joins.
    """
    quorum = {container: _setting(container, "replication-quorum") for container in cluster.nodes}
    outside = {
        container: value
        for container, value in quorum.items()
        if value and switch(str(value)) in (False, "0")
    }
    standbys = sum(len(nodes) for container, nodes in cluster.nodes.items() if container not in outside) - (
        cluster.primary not in outside
    )
    everything = [*cluster.nodes, *(other for others in cluster.others.values() for other in others)]
    for container in everything:
        if changed := container.find(
            r"pg_autoctl[ \t]+set[ \t]+node[ \t]+(replication-quorum|candidate-priority)"
        ):
            draft.warn(
                changed.at,
                f"a script changes a node's {changed.match[1]}; the lab does not apply this change",
            )
    if outside and standbys < 1:
        take_sync(draft, next(iter(outside.values())).at, "off")
        return
    for container, value in outside.items():
        if all(node.priority == 0 for node in cluster.nodes[container]):
            for node in cluster.nodes[container]:
                node.role = "read-only"
            draft.accept(
                value.at,
                f"{container.name} is a read-only standby that is excluded from the quorum and never promoted",
            )
        else:
            draft.warn(
                value.at, f"{container.name} is excluded from the replication quorum, but the lab includes it"
            )
    stated = [
        found
        for container in everything
        for found in container.find_all(r"number[-_]sync[-_]standbys\b[^\n;&|]*?[ =]([0-9]{1,2})\b")
    ]
    if stated:
        count = int(stated[-1].match[1])
        take_sync(draft, stated[-1].at, "quorum" if count else "on", count=max(count, 1))
    else:
        draft.default(
            ("sync",),
            "quorum" if standbys > 1 else "on",
            "pg_auto_failover's default for this number of standbys",
        )


def _take_timing(containers: Sequence[Container], draft: Draft) -> None:
    names = "|".join((*MONITOR_DEFAULTS, *KEEPER_DEFAULTS))
    pattern = re.compile(
        rf"""(?m)^[^#\n]*?(?:pgautofailover|timeout)\.({names})(?:\s*=\s*|\s+TO\s+|\s+)["']?([0-9]{{1,12}})\s?(ms|s|min|)\b"""
    )
    for container in containers:
        for source in (
            *container.startup,
            *(file.source for file in container.files if ".conf" in file.name and file.source),
        ):
            for match in pattern.finditer(source.text):
                value = int(match[2]) * (_MILLISECONDS[match[3]] if match[1] in MONITOR_DEFAULTS else 1)
                at = At(source.file, source.text.count("\n", 0, match.end()) + 1, match[1])
                draft.take(at, ("pg_auto_failover", match[1]), value)
