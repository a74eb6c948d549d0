"""Imports a project's proxies and monitoring containers, and the ports that it publishes."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final

from outlast._internal.base.config.importers.base import At, Source, shown
from outlast._internal.base.config.importers.registry import IMPORTERS
from outlast._internal.base.errors import ConfigError
from outlast._internal.deployment.compose.container import Container
from outlast._internal.deployment.compose.long_form import as_list
from outlast._internal.deployment.formats.addresses import host_and_port
from outlast._internal.translate.compose.compose_environment import (
    take_pgpool_defaults,
    take_service_variable,
)
from outlast._internal.translate.compose.readers import ContainerCluster
from outlast._internal.translate.draft import Draft, DraftNode
from outlast._internal.translate.evidence import Fact
from outlast._internal.translate.layout import drop_ports
from outlast._internal.translate.listed_nodes import ListedServer, listed_nodes
from outlast._internal.translate.postgres import ONLY_PGPOOL

PROXIES: Final = ("haproxy", "pgbouncer", "pgpool")
SERVICES: Final = (*PROXIES, "exporter", "prometheus", "alertmanager", "grafana")
_HAPROXY_PORTS: Final = {5000: "", 5001: "/read", 7000: "/stats"}
_BACKEND: Final = r"(?m)^[ \t]*backend_hostname"
_SETTINGS_FILE: Final = re.compile(r"^(?!.*(hba|pcp|keepalived|syslog)).*\.(conf|cfg|ini|env)\b")
_SERVICE_PORTS: Final = (6432, 9999, 5432, 9187, 9090, 9093, 3000)


def take_service(
    draft: Draft, kind: str, containers: list[Container], outsiders: Sequence[Container] = ()
) -> None:
    """Import the first of `containers` as the lab's only service of this kind, such as its HAProxy.

    For a proxy, the configuration is imported too. `outsiders` are the project's servers that are not nodes.
    """
    container = containers[0]
    name = draft.service(kind, container.name, container.at)
    draft.accept(container.at, f"the {kind} service")
    for other in containers[1:]:
        draft.change(other.at, f"the lab runs only one {kind} service, {name}", harmless=kind not in PROXIES)
    if kind in PROXIES:
        known = len(draft.nodes)
        _take_configuration(draft, kind, container)
        if added := draft.nodes[known:]:
            _settle_listed(draft, container, added, outsiders)
    writes = {port for port, purpose in draft.binds.items() if not purpose} if kind == "haproxy" else set()
    if writes and (ports := _ports(container)) and not writes & {target for _, target, _ in ports}:
        draft.differ(
            container.place("ports"), "HAProxy's port for writes is not published", "the lab's clients use it"
        )
    for published, target, entry in _ports(container):
        if kind == "haproxy":
            purpose = (draft.binds or _HAPROXY_PORTS).get(target)
        elif target in _SERVICE_PORTS:
            purpose = ""
        else:
            purpose = None
        _take_port(draft, None if purpose is None else name + purpose, published, entry, container)


def _take_configuration(draft: Draft, kind: str, container: Container) -> None:
    source = container.configuration(IMPORTERS[kind].fits) if kind in IMPORTERS else None
    addition = _added_file(container) if kind == "pgpool" else None
    before = list(draft.nodes)
    taken = [
        take_service_variable(draft, kind, value.at, key, str(value)) for key, value in container.env.items()
    ]
    if kind == "pgpool" and (addition or source is None or not re.search(_BACKEND, source.text)):
        _take_pgpool_backends(draft, container)
        take_pgpool_defaults(draft, container)
    source = addition or source
    if kind == "pgpool" and _may_add_failover(container):
        draft.supplied.discard(ONLY_PGPOOL)
    elif kind == "pgpool" and before and not draft.has_node_manager:
        draft.supply(ONLY_PGPOOL)
    if source is not None:
        try:
            IMPORTERS[kind].read(source, draft)
        # The file is often a template that the container fills in when it starts, so only warn.
        except ConfigError as error:
            draft.warn(
                At(source.file, error.line, error.key or ""),
                f"this file could only be read in part, so the lab's {kind} may be missing some of its settings: "
                f"{error.reason}",
            )
    elif kind == "pgpool" and not container.variable("PGPOOL_PARAMS_FAILOVER_COMMAND"):
        draft.warn(
            container.at,
            f"no failover command was found for {container.name}, but Pgpool-II in the lab does promote a standby; "
            "if another cluster manager handles promotion, specify it with --system",
        )
    if missing := next((name for name in container.missing if _SETTINGS_FILE.search(name)), None):
        if kind == "pgpool":
            draft.unknown(Fact.TIMING, f"may be set in {shown(missing)}, which is missing", missing.at)
        draft.warn(
            missing.at,
            f"the configuration of {container.name} is incomplete, because {shown(missing)} is missing; import that "
            "file too",
        )
    elif (
        source is None
        and not any(taken)
        and not any(key.startswith(f"{kind.upper()}_") for key in container.env)
    ):
        draft.warn(
            container.at,
            f"the configuration file of {container.name} was not found, so the lab's configuration will differ; "
            "import that file too",
        )


def _settle_listed(
    draft: Draft, proxy: Container, added: list[DraftNode], outsiders: Sequence[Container]
) -> None:
    """Decide whether the servers that only a proxy lists, `added`, stay nodes of the cluster."""
    own, at = draft.nodes[: -len(added)], added[0].at
    if not own:
        draft.unknown(Fact.SYNC, "set on the servers, which are outside this project", at)
        return
    unlinked = {node.name: node.at for node in added if any(node.hosts & other.hosts for other in outsiders)}
    # Compose resolves a bare name only to a container.
    are_remote = proxy.service.keys() & {"network_mode", "extra_hosts"} or all(
        "." in "".join(node.hosts) for node in added
    )
    is_listed = at.file in own[0].files - {own[0].at.file}
    if len(own) == 1 and unlinked:
        draft.server_list = at
        draft.unlinked |= unlinked
    elif len(own) == 1 and draft.is_one_host and are_remote and (is_listed or added[1:]):
        text = f"each server that {proxy.name} lists is assumed to run this project"
        draft.assume(Fact.NODES, text, at)
        draft.warn(At(at.file, None, ""), text)
        if not is_listed:  # The project's node is one of the listed servers, under another name.
            added[0].tags, added[0].priority = own[0].tags, own[0].priority
            drop_ports(draft, draft.nodes.pop(0).name)
        return
    for node in added:
        draft.warn(
            node.at,
            f"{proxy.name} lists the server {node.name}, which is not a node of this project, so it was not imported",
        )
    del draft.nodes[len(own) :]


def _may_add_failover(container: Container) -> bool:
    """Return whether a variable, a script or a missing file may give Pgpool-II a ``failover_command``."""
    texts = [*container.env, *(part.text for part in container.startup)]
    texts += (run.text for run in (container.stage.runs if container.stage else ()))
    return (
        bool(container.missing or container.unseen_scripts) or "failover_command" in " ".join(texts).lower()
    )


def _added_file(container: Container) -> Source | None:
    """Return the user's extra configuration file. Bitnami's Pgpool-II image adds it to the generated settings."""
    target = container.variable("PGPOOL_USER_CONF_FILE")
    return next((file.source for file in container.files if file.target == target), None)


def _take_pgpool_backends(draft: Draft, container: Container) -> None:
    """Import the backends in a Pgpool-II container's environment variables as nodes.

    The variables are those of Bitnami's image and of the official image.
    """
    servers = []
    for key, value in container.env.items():
        addresses = []
        if key == "PGPOOL_BACKEND_NODES":  # ID:HOST[:PORT[:WEIGHT…]]
            addresses = [":".join(entry.split(":")[1:3]) for entry in re.split("[,;]", value)]
        elif match := re.fullmatch(r"PGPOOL_PARAMS_BACKEND_HOSTNAME(\d+)", key):
            addresses = [f"{value}:{container.variable(f'PGPOOL_PARAMS_BACKEND_PORT{match[1]}') or ''}"]
        for address in addresses:
            host, port = host_and_port(address.strip("'\" ").removesuffix(":"))
            if host:
                servers.append(ListedServer(value.at, "", host, port or 5432))
    for server, node in listed_nodes(draft, [servers]).items():
        draft.accept(server.at, f"the node {node.name}", key=("nodes", node.name))


def take_node_ports(draft: Draft, cluster: ContainerCluster) -> None:
    """Import the host ports on which the Compose project publishes PostgreSQL and Patroni's REST API."""
    for container, nodes in cluster.nodes.items():
        for published, target, entry in _ports(container):
            purpose = {5432: "", 8008: "/rest" if draft.system == "patroni" else None}.get(target)
            _take_port(
                draft, None if purpose is None else nodes[0].name + purpose, published, entry, container
            )


def _take_port(draft: Draft, name: str | None, published: int, entry: object, container: Container) -> None:
    at = getattr(entry, "at", container.place("ports"))
    in_use = [value for path, (value, _) in draft.settings.items() if path[0] == "ports"]
    if (
        name is None
        or not 1024 <= published <= 65535
        or published in in_use
        or ("ports", name) in draft.settings
    ):
        draft.leave_out(
            at,
            f"{shown(entry)}: the lab does not publish this port, or uses a free port instead",
            harmless=True,
        )
    else:
        draft.take(at, ("ports", name), published)


def _ports(container: Container) -> list[tuple[int, int, object]]:
    """Return (published port, container port, entry) for each entry in ``ports``. A range or missing port is 0."""
    found = []
    for entry in as_list(container.service.get("ports")):
        parts = (
            [entry.get("published"), entry.get("target")]
            if isinstance(entry, dict)
            else ["", *str(entry).split("/")[0].split(":")][-2:]
        )
        published, target = (int(str(part)) if re.fullmatch("[0-9]{1,5}", str(part)) else 0 for part in parts)
        found.append((published, target, entry))
    return found
