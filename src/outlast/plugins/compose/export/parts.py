"""What a Compose project is put together from: containers, files, and the passwords and packages that they need."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from importlib.resources import files
from typing import Final, Protocol, TypeAlias, runtime_checkable

from outlast.config.cluster import ClusterSpec, NodeSpec, ServiceSpec
from outlast.plugins.monitoring.exporter_service import ROLE
from outlast.plugins.postgres.servers.bootstrap import identifier
from outlast.plugins.postgres.servers.seed import SUPERUSER
from outlast.plugins.postgres.servers.server import quote

POSTGRES_MAJOR: Final = 15
"""What Debian 12 has."""

IMAGE: Final = "outlast-compose"
CONFIG: Final = "/etc/outlast"
HOME: Final = "/var/lib/postgresql"
"""The home of the user postgres, as whom every program runs."""

DATA: Final = f"{HOME}/data"
DCS_DATA: Final = "/srv/etcd"
SUPERUSER_PASSWORD: Final = {SUPERUSER: "POSTGRES_PASSWORD"}

_NOT_HERE: Final = ("log", "include", "unix_socket_directories")
"""How parameters begin that are about a lab's folders. A container's server logs for ``docker logs``."""

Container: TypeAlias = dict[str, object]
"""A service of the Compose file."""


@dataclass(frozen=True, slots=True)
class Parts:
    """What a system, or what watches it, brings to a project.

    files: by their path in the project. passwords: their names in the environment, by role; packages: Debian's.
    """

    containers: Mapping[str, Container]
    files: Mapping[str, str]
    passwords: Mapping[str, str] = field(default_factory=dict)
    packages: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class ComposeExport:
    """How a system is written as a Compose project.

    Attributes:
        parts: Returns its parts, with a container for each node. It gets the password variables of further roles.
        service: The kind of service that its parts include.
    """

    parts: Callable[[ClusterSpec, Mapping[str, str]], Parts]
    service: str | None = None


@runtime_checkable
class HasComposeExport(Protocol):
    """A system that ``outlast export compose`` can write."""

    compose: ComposeExport


def container(
    member: NodeSpec | ServiceSpec,
    command: list[str],
    ports: Mapping[int, int | None],
    folder: str | None = None,
) -> Container:
    """Return a member's container.

    ports: the published port by the container's own; None publishes it at a free one. folder: what outlives it.
    """
    return {
        "image": IMAGE,
        "hostname": member.name,
        "command": command,
        "restart": "unless-stopped",
        "networks": {"default": {"ipv4_address": member.address}},
        "ports": [f"127.0.0.1:{port or ''}:{target}" for target, port in ports.items()],
        "volumes": [*([f"{member.name}-data:{folder}"] if folder else []), f"./config:{CONFIG}:ro"],
    }


def server(
    member: NodeSpec | ServiceSpec,
    command: list[str],
    ports: Mapping[int, int | None],
    passwords: Mapping[str, str],
    folder: str = HOME,
) -> Container:
    """Return the container of a PostgreSQL server, or of what speaks as one at the first of its ports."""
    port = next(iter(ports))
    return {
        **container(member, command, ports, folder),
        "healthcheck": healthcheck("pg_isready", "--host=127.0.0.1", f"--port={port}"),
        "environment": {"PGDATA": DATA, **{name: f"${{{name}}}" for name in passwords.values()}},
    }


def healthcheck(*command: str) -> dict[str, object]:
    """Return a container's health check, for ``docker ps``."""
    return {"test": ["CMD", *command], "interval": "5s"}


def script(name: str, package: str = __package__) -> str:
    """Return a shell script from the directory ``scripts`` of a package."""
    return (files(package) / "scripts" / name).read_text()


def roles_sql(passwords: Mapping[str, str], more: Sequence[str] = (), spec: ClusterSpec | None = None) -> str:
    """Return what psql makes roles with, whose passwords the environment has, and the database of spec with its owner.

    more: statements between the two.
    """
    lines = [f"\\getenv {variable} {variable}" for variable in passwords.values()]
    for role, variable in passwords.items():
        verb = "ALTER" if role == SUPERUSER else "CREATE"
        can = "REPLICATION " if "replicator" in role else ""
        lines.append(f"{verb} ROLE {identifier(role)} LOGIN {can}PASSWORD :'{variable}';")
    lines += [f"{statement};" for statement in more]
    if spec is not None:
        may_look = (role for role in passwords if role in (spec.user, ROLE))
        lines.append(f"GRANT pg_monitor TO {', '.join(map(identifier, may_look))};")
        lines.append(f"CREATE DATABASE {identifier(spec.database)} OWNER {identifier(spec.user)};")
        lines.append("CHECKPOINT;  -- else the first copy waits for one that takes minutes")
    return "".join(f"{line}\n" for line in lines)


def password_script(passwords: Mapping[str, str]) -> str:
    """Return the script that the others read first: it writes down for libpq what the environment has."""
    entries = "\n".join(f"*:*:*:{role}:${variable}" for role, variable in passwords.items())
    return f"# Passwords for libpq, from the environment.\numask 077\ncat >~/.pgpass <<END\n{entries}\nEND\n"


def server_conf(parameters: Mapping[str, str]) -> str:
    """Return a lab's parameters as lines of postgresql.conf for a container."""
    kept = {name: value for name, value in parameters.items() if not name.startswith(_NOT_HERE)}
    return "".join(f"{name} = {quote(value)}\n" for name, value in {"listen_addresses": "*", **kept}.items())


def lines(texts: Sequence[str]) -> str:
    """Return texts as the lines of a file."""
    return "".join(f"{text}\n" for text in texts)
