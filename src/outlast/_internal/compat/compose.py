"""Compose helpers that remain for backward compatibility. ``moved.txt`` maps their public names to this module."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from pydantic import JsonValue

from outlast._internal.base.config.document import Document, read_text
from outlast._internal.base.config.formats.env import parse_env
from outlast._internal.base.config.importers.base import At, Source, is_secret
from outlast._internal.base.errors import ConfigError
from outlast._internal.deployment.formats.addresses import host_and_port
from outlast._internal.deployment.formats.values import words_of
from outlast._internal.translate.draft import Draft, DraftNode, cluster_name
from outlast._internal.translate.postgres import take_parameters, take_version, why_no_user

_ETCD_HOSTS: Final = (
    *("PATRONI_ETCD3_HOSTS", "PATRONI_ETCD3_HOST", "PATRONI_ETCD_HOSTS", "PATRONI_ETCD_HOST"),
    *("ETCD3_HOSTS", "ETCD3_HOST", "ETCD_HOSTS", "ETCD_HOST", "ETCDCTL_ENDPOINTS"),
)
_DATABASES: Final = ("POSTGRES_DB", "POSTGRESQL_DATABASE", "PGDATABASE")
_USERS: Final = ("POSTGRES_USER", "POSTGRESQL_USERNAME", "PGUSER")
_VARIABLE: Final = re.compile(r"\$\{(?P<name>\w+)(?::?[-?+](?P<default>[^}]*))?\}|\$(?P<bare>\w+)")
_BASE_IMAGE: Final = re.compile(r"^FROM\s+(?:--\S+\s+)*(\S+)", re.MULTILINE | re.IGNORECASE)


@dataclass(frozen=True, slots=True)
class ComposeFile:
    """A parsed Compose file, with the variables of the .env file beside it."""

    document: Document
    folder: Path
    variables: Mapping[str, str]

    @classmethod
    def read(cls, source: Source) -> ComposeFile:
        """Read a file and its variables, except passwords. Raises ConfigError for invalid YAML."""
        folder = Path(source.file).parent
        beside = read_variables(folder / ".env")
        variables = {key: value for key, (value, _) in beside.items() if not is_secret(key)}
        return cls(source.yaml(), folder, variables)

    def filled(self, text: object) -> str:
        """Substitute the variables in a text. A variable with neither a value nor a default becomes empty."""

        def value(match: re.Match[str]) -> str:
            return self.variables.get(match["name"] or match["bare"]) or match["default"] or ""

        return _VARIABLE.sub(value, "" if text is None else str(text))

    def included(self) -> Iterator[Path]:
        """Yield the existing files that ``include`` lists."""
        entries = self.document.data.get("include")
        for entry in entries if isinstance(entries, list) else ():
            paths = entry.get("path") if isinstance(entry, dict) else entry
            for path in paths if isinstance(paths, list) else [paths]:
                file = self.folder / self.filled(path)
                if path and file.is_file():
                    yield file

    def env_files(self, service: Mapping[str, JsonValue]) -> Iterator[tuple[At, str]]:
        """Yield a pair for each variable in a service's ``env_file``: its file, line and name, and then its value."""
        entries = service.get("env_file")
        for entry in entries if isinstance(entries, list) else [entries]:
            path = entry.get("path") if isinstance(entry, dict) else entry
            if path:
                file = self.folder / self.filled(path)
                for key, (value, line) in read_variables(file).items():
                    yield At(str(file), line, key), self.filled(value)

    def built_from(self, service: Mapping[str, JsonValue]) -> str:
        """Return the base image, the Dockerfile's name and the directory of a service's ``build``."""
        build = service.get("build")
        entry: Mapping[str, JsonValue] = build if isinstance(build, dict) else {"context": build}
        context, name = self.filled(entry.get("context")), self.filled(entry.get("dockerfile"))
        if not context:
            return ""
        file = self.folder / context / (name or "Dockerfile")
        images = _BASE_IMAGE.findall(read_text(file)) if file.is_file() else []
        return " ".join([*images[-1:], name, Path(context).name])


def read_files(source: Source) -> Iterator[tuple[Source, ComposeFile]]:
    """Yield a Compose file and the files that it includes, each once. Raises ConfigError for an invalid file."""
    waiting, seen = [source], {Path(source.file).resolve()}
    while waiting:
        here = waiting.pop(0)
        file = ComposeFile.read(here)
        yield here, file
        for path in file.included():
            if path.resolve() not in seen:
                seen.add(path.resolve())
                waiting.append(Source.read(str(path)))


def read_variables(file: Path) -> dict[str, tuple[str, int]]:
    """Return an env file's variables with their line numbers. Invalid lines and a missing file are ignored."""
    if not file.is_file():
        return {}
    variables: dict[str, tuple[str, int]] = {}
    for number, line in enumerate(read_text(file).splitlines(), start=1):
        try:
            variables |= {key: (value, number) for key, (value, _) in parse_env(line, file="").items()}
        except ConfigError:
            continue
    return variables


def take_node_variable(
    draft: Draft, node: DraftNode, hosts: set[str], at: At, assignment: tuple[str, str]
) -> bool:
    """Import an environment variable of a node's container. Return whether a known image reads it as a setting.

    Args:
        hosts: The container's host names.
        assignment: The variable's name and value.
    """
    key, value = assignment
    if key in ("PATRONI_SCOPE", "SCOPE") and value:
        draft.take(at, ("name",), cluster_name(value))
    elif key in ("PATRONI_NAME", "REPMGR_NODE_NAME"):
        draft.accept(at, f"the node {node.name}", key=("nodes", node.name))
    elif key in _ETCD_HOSTS and value:
        for host in words_of(value):
            name, port = host_and_port(host, 2379)
            draft.dcs.setdefault(f"{name}:{port}", at)
        draft.accept(at, f"dcs: {len(draft.dcs)} members of etcd", key=("dcs",))
    elif key == "PATRONI_POSTGRESQL_CONNECT_ADDRESS":
        node.hosts.add(host_and_port(value, 5432)[0])
        draft.accept(at, f"the node {node.name}", key=("nodes", node.name))
    elif key in _DATABASES:
        if re.fullmatch(r"[A-Za-z0-9][A-Za-z0-9_-]{0,62}", value) and value != "postgres":
            draft.take(at, ("database",), value)
        else:
            draft.leave_out(at, "every lab has that database, or cannot have one of that name")
    elif key in _USERS:
        reason = why_no_user(draft, value)
        draft.leave_out(at, reason) if reason else draft.take(at, ("user",), value)
    elif key in ("PGVERSION", "PG_VERSION", "PG_MAJOR"):
        take_version(draft, int(value[:2]) if value[:2].isdecimal() else None, at)
    else:
        return _take_role(draft, node, hosts, at, assignment)
    return True


def _take_role(draft: Draft, node: DraftNode, hosts: set[str], at: At, assignment: tuple[str, str]) -> bool:
    """Import a variable of Bitnami's images: the initial primary, the replication mode or a server parameter."""
    key, value = assignment
    if key == "REPMGR_PRIMARY_HOST":
        if value in hosts:
            node.role = "primary"
        draft.accept(at, f"{value} starts as the primary")
    elif key == "POSTGRESQL_REPLICATION_MODE":
        node.role = "primary" if value in ("master", "primary") else None
        draft.accept(at, f"{node.name} starts as the {node.role or 'standby'}")
    elif key == "POSTGRESQL_NUM_SYNCHRONOUS_REPLICAS" and value not in ("", "0"):
        draft.take(at, ("sync",), "on")
    elif key in ("POSTGRESQL_MAX_CONNECTIONS", "POSTGRESQL_SHARED_PRELOAD_LIBRARIES") and value:
        name = key.removeprefix("POSTGRESQL_").lower()
        libraries = ",".join(library for library in words_of(value) if library != "repmgr")
        take_parameters(draft, {name: libraries}, lambda _: at)
    else:
        return False
    return True
