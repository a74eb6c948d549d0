"""Discovers the PostgreSQL cluster in a Docker Compose project: its servers, and the logins of its containers.

A container counts as a server if PostgreSQL runs in it, whatever its image is called, so a pooler is not
mistaken for one. The rest is discovered by querying the servers, as for any connection string (see
discovery.py).
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import re
import socket
import tempfile
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Final

from psycopg.conninfo import make_conninfo

from outlast._internal.base.errors import ClusterError
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.lab.hosts.docker.compose import ProjectContainer, containers
from outlast._internal.lab.hosts.docker.health import QUESTION
from outlast._internal.places.attached.api_tls import ApiTls
from outlast._internal.places.attached.discovery import discover
from outlast._internal.places.attached.managers import ATTACHMENTS, NO_MANAGER
from outlast._internal.places.attached.spec import AttachedSpec, as_name

SUPERUSERS: Final = {
    "PGPASSWORD_SUPERUSER": "PGUSER_SUPERUSER",  # Spilo
    "POSTGRESQL_POSTGRES_PASSWORD": "",  # Bitnami, as is the next entry
    "POSTGRESQL_PASSWORD": "POSTGRESQL_USERNAME",
    "POSTGRES_PASSWORD": "POSTGRES_USER",  # Docker's official image
}
"""The environment variables from which images take a password, each with the variable for its user name.

Earlier entries take precedence. A cluster manager's own variables, such as Patroni's, take precedence over all of
these.
"""

CONNECT_TIMEOUT_S: Final = 1.0
_SERVER: Final = re.compile(r"postgres: (.*: )?checkpointer")
_JOINING: Final = ("pg_basebackup", "initdb")

Place = tuple[str, int]


async def discover_project(
    project: str, name: str | None, *, whole: bool = False, tls: ApiTls | None = None
) -> AttachedSpec:
    """Return the cluster in a running project.

    Args:
        name: The name of the lab. The default is the project's name.
        whole: Whether to also fail while a container is still setting up its server.

    Raises:
        ClusterError: There is no server, or none accepts the login.
        UnavailableError: There is no Docker daemon.
    """
    running = await asyncio.to_thread(containers, project)
    managers = ATTACHMENTS.values()
    logins = [manager.monitor for manager in managers if manager.monitor]
    monitors = [
        (container, login) for container in running for login in logins if _runs(container, login.process)
    ]
    programs = (*(re.escape(manager.process) for manager in managers if manager.process), *_JOINING)
    joining = re.compile(rf"\b({'|'.join(programs)})(:| |$)")
    servers = [
        container
        for container in running
        if _runs(container, _SERVER) and not any(container is other for other, _ in monitors)
    ]
    if not servers:
        what = "has no running PostgreSQL server" if running else "has no running containers"
        raise ClusterError(
            f"the Compose project {project} {what}", hint="list the running projects with docker compose ls"
        )
    for candidate in running:
        if whole and _runs(candidate, joining) and not _runs(candidate, _SERVER):
            raise ClusterError(
                f"PostgreSQL has not started in {candidate.name}", hint=f"check docker logs {candidate.name}"
            )
    places = {await asyncio.to_thread(_place, container): container for container in servers}
    user = os.environ.get("PGUSER") or next(iter(_logins(servers)), "postgres")
    sources = [_dsn(list(places), user, os.environ.get("PGDATABASE", "postgres"))]
    sources += [
        _dsn([_place(container)], next(iter(_logins([container])), login.user), login.database)
        for container, login in monitors
    ]
    with tempfile.NamedTemporaryFile("w") as passfile:
        own = {"passfile": passfile.name} if passfile.write(passwords(running)) else {}
        passfile.flush()
        found = await discover(
            [make_conninfo(source, **own) for source in sources], name or as_name(project), tls
        )
    nodes = tuple(
        replace(
            node,
            name=as_name(container.service) if found.manager == NO_MANAGER else node.name,
            via=f"docker://{container.name}",
        )
        for node in found.nodes
        if (container := places.get((node.host, node.port)))  # a replication peer may be outside the project
    )
    return replace(
        found,
        compose=project,
        nodes=nodes,
        connection={},
        monitor=sources[-1] if monitors else "",
    )


def passwords(running: Sequence[ProjectContainer]) -> str:
    """Return the text of a libpq passfile with the passwords from the containers' environments.

    Returns "" if the user has set PGPASSFILE.
    """
    if "PGPASSFILE" in os.environ:
        return ""
    lines = []
    for container in running:
        # Fall back to the other containers' passwords, because a standby's environment may have none.
        logins = _logins([container]) or _logins(running)
        for host in (*container.addresses, *(place[0] for place in container.ports.values() if place)):
            lines += [(host, "*", "*", user, password) for user, password in logins.items()]
    return "".join(":".join(re.sub(r"[:\\]", r"\\\g<0>", word) for word in line) + "\n" for line in lines)


def _logins(running: Sequence[ProjectContainer]) -> Mapping[str, str]:
    logins: dict[str, str] = {}
    own = (pair for manager in ATTACHMENTS.values() for pair in manager.superusers.items())
    for password, user in (*own, *SUPERUSERS.items()):
        for container in running:
            if container.environment.get(password):
                logins.setdefault(
                    container.environment.get(user) or "postgres", container.environment[password]
                )
    return logins


def _runs(container: ProjectContainer, process: re.Pattern[str]) -> bool:
    return any(map(process.search, container.commands))


def _place(server: ProjectContainer) -> Place:
    """Return an address at which this machine reaches a container's server: its IP address, or a published port."""
    settings = "\n".join((*server.commands, f"PGPORT={server.environment.get('PGPORT')}"))
    told = re.findall(r"(?:postgres .*(?:port=|-p )|PGPORT=)(\d{1,5})\b", settings)
    for port in dict.fromkeys((*map(int, told), 5432, *server.ports)):
        for place in filter(
            None, (*((address, port) for address in server.addresses), server.ports.get(port))
        ):
            with (
                contextlib.suppress(OSError),
                socket.create_connection(place, scaled(CONNECT_TIMEOUT_S)) as line,
            ):
                line.sendall(QUESTION)
                if line.recv(1) in (b"S", b"N"):
                    return place
    raise ClusterError(
        f"PostgreSQL in {server.name} is unreachable from this machine",
        hint="publish the container's PostgreSQL port",
    )


def _dsn(places: Sequence[Place], user: str, database: str) -> str:
    hosts, ports = (",".join(map(str, column)) for column in zip(*places, strict=True))
    return make_conninfo(host=hosts, port=ports, user=user, dbname=database)
