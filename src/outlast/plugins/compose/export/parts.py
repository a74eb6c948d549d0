"""What a Compose project is put together from: containers, files, and the passwords and packages that they need."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from importlib.resources import files
from typing import Final, Protocol, TypeAlias, runtime_checkable

from outlast.clusters.export_coverage import Coverage
from outlast.config.cluster import ClusterSpec, NodeSpec, ServiceSpec
from outlast.plugins.monitoring.exporter_service import ROLE
from outlast.plugins.postgres.section import POSTGRESQL
from outlast.plugins.postgres.servers.bootstrap import identifier
from outlast.plugins.postgres.servers.seed import SUPERUSER
from outlast.plugins.postgres.servers.server import quote

POSTGRES_MAJOR: Final = 15
"""What Debian 12 has."""

IMAGE: Final = "outlast-compose"
"""The image of a container that runs the project's own. Each project appends a suffix of its own."""

CONFIG: Final = "/etc/outlast"
HOME: Final = "/var/lib/postgresql"
"""The home of the user postgres, as whom every program runs."""

DATA: Final = f"{HOME}/data"
DCS_DATA: Final = "/srv/etcd"
SUPERUSER_PASSWORD: Final = {SUPERUSER: "POSTGRES_PASSWORD"}

_NOT_HERE: Final = (
    *("logging_collector", "log_directory", "log_filename", "log_file_mode"),
    *("include", "include_dir", "include_if_exists", "unix_socket_directories"),
)
"""Parameters that are about a lab's folders. A container's server logs for ``docker logs``."""

Container: TypeAlias = dict[str, object]
"""A service of the Compose file."""


@dataclass(frozen=True, slots=True)
class Parts:
    """What a system, or what watches it, brings to a project.

    files: by their path in the project. passwords: their names in the environment, by role; packages: Debian's.
    coverage: the settings that it holds. build_steps: lines of the Dockerfile, run as root after the packages.
    """

    containers: Mapping[str, Container]
    files: Mapping[str, str]
    passwords: Mapping[str, str] = field(default_factory=dict)
    packages: tuple[str, ...] = ()
    coverage: Coverage = field(default_factory=Coverage)
    build_steps: tuple[str, ...] = ()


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
        "command": [escaped(word) for word in command],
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


def escaped(text: str) -> str:
    """Return text in which Compose interpolates no variable."""
    return text.replace("$", "$$")


def published(spec: ClusterSpec, name: str, targets: Mapping[str, int]) -> dict[int, int | None]:
    """Return a member's ports as ``container`` takes them. targets: its own ports by purpose, "" for the main one."""
    return {
        port: spec.ports.get(f"{name}/{purpose}" if purpose else name) for purpose, port in targets.items()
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
        lines.append("CHECKPOINT;  -- otherwise the first base backup waits minutes for a spread checkpoint")
    return "".join(f"{line}\n" for line in lines)


def password_script(passwords: Mapping[str, str]) -> str:
    """Return the script that the others read first: it writes down for libpq what the environment has."""
    entries = "\n".join(f"*:*:*:{role}:${variable}" for role, variable in passwords.items())
    return f"# Passwords for libpq, from the environment.\numask 077\ncat >~/.pgpass <<END\n{entries}\nEND\n"


def server_conf(parameters: Mapping[str, str]) -> str:
    """Return a lab's parameters as lines of postgresql.conf for a container."""
    kept = {name: value for name, value in parameters.items() if name not in _NOT_HERE}
    return "".join(f"{name} = {quote(value)}\n" for name, value in {"listen_addresses": "*", **kept}.items())


def create_cluster_script(spec: ClusterSpec) -> str:
    """Return the script that runs initdb and creates the roles."""
    text = script("create-cluster.sh")
    return text if spec.checksums else text.replace(" --data-checksums", "")


def server_coverage(spec: ClusterSpec) -> Coverage:
    """Return what ``server_conf``, pg_hba.conf and ``create_cluster_script`` hold."""
    gaps = {
        f"postgresql.parameters.{name}": "containers have their own paths, and their logs go to docker logs"
        for name in POSTGRESQL.of(spec).parameters
        if name in _NOT_HERE
    }
    return Coverage(("postgresql", "fsync", "checksums"), gaps)


def lines(texts: Sequence[str]) -> str:
    """Return texts as the lines of a file."""
    return "".join(f"{text}\n" for text in texts)
