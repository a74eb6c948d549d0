"""Finds the files that a Compose project gives to the containers of a cluster."""

# ruff: noqa: PTH100 - links are not resolved
from __future__ import annotations

import os
import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from pathlib import Path, PurePosixPath
from typing import Final

from outlast._internal.base.config.importers.base import is_secret
from outlast._internal.base.errors import ConfigError
from outlast._internal.deployment.compose.compose_files import load_project
from outlast._internal.deployment.compose.container import Container
from outlast._internal.deployment.compose.long_form import Tree, as_list, as_mapping
from outlast._internal.deployment.compose.purpose import SERVER, Classified, classify
from outlast._internal.deployment.compose.variables import Text
from outlast._internal.deployment.discovery.files import FoundFile
from outlast._internal.deployment.discovery.kinds import MANAGER_KINDS, STORE_KINDS
from outlast._internal.deployment.discovery.walk import ListedFile
from outlast._internal.deployment.formats.settings import FileSetting

_SUPPORTING: Final = ("haproxy", "pgbouncer", *STORE_KINDS)
_PROGRAM: Final = re.compile("|".join((*MANAGER_KINDS, *_SUPPORTING)), re.IGNORECASE)


@dataclass(frozen=True, slots=True)
class ComposeService:
    """A container that runs one of a cluster's programs.

    Attributes:
        stated: The environment variables with their locations, except for secrets and for values that refer to
            an unset variable.
        inputs: The absolute paths of what the container mounts or copies, and of the files that define it, such as
            its ``env_file``. They may have wildcards.
        managers: The Patroni, repmgr or Pgpool-II files that the container uses.
    """

    name: str
    hosts: frozenset[str] = frozenset()
    variables: dict[str, str] = field(default_factory=dict)
    stated: dict[str, FileSetting] = field(default_factory=dict)
    inputs: Sequence[str] = ()
    managers: Sequence[FoundFile] = ()

    def takes(self, file: ListedFile) -> bool:
        """Return whether a file is among the container's inputs."""
        return any(_covers(source, file.absolute_path) for source in self.inputs)


def _covers(source: str, path: str) -> bool:
    return (
        path == source
        or path.startswith(f"{source}/")
        or ("*" in source and PurePosixPath(path).match(source))
    )


def read_services(file: FoundFile, managers: Sequence[FoundFile]) -> list[ComposeService]:
    """Return the services of a Compose file that may belong to a cluster."""
    directory = file.listed.parts[:-1]
    below = [manager for manager in managers if manager.listed.parts[: len(directory)] == directory]
    named = [manager for manager in managers if manager.listed.name.lower() in file.words]
    if not (named or _PROGRAM.search(file.code) or (below and file.words & {"build", "include", "volumes"})):
        return []
    try:
        project = load_project([file.source])
        containers = [
            Container(name, with_implied_build(Path(file.path), service or {}), project)
            for name, service in as_mapping(project.model.get("services")).items()
        ]
        return [service for member in classify(containers) for service in _service(file, member, managers)]
    except ConfigError:  # The error is reported later, when the files are assigned to hosts.
        own = [manager for manager in named if manager in below]
        return [ComposeService("", managers=own)] if own else []


def with_implied_build(compose_file: Path, service: Tree) -> Tree:
    """Return the service with an added ``build`` key if its image seems to be built locally.

    An image counts as locally built if its name contains "patroni" but no "/", and a Dockerfile is next to the
    Compose file.
    """
    image = service["image"] if isinstance(service.get("image"), Text) else ""
    is_local = "build" not in service and "/" not in image and "patroni" in image
    if not is_local or not compose_file.with_name("Dockerfile").is_file():
        return service
    return {Text("build", service["image"].at): {"folder": str(compose_file.parent)}} | service


def _service(file: FoundFile, member: Classified, managers: Sequence[FoundFile]) -> Iterator[ComposeService]:
    container = member.container
    mounts = [
        mount["path"] for mount in as_mapping(container.service.get("volumes")).values() if "path" in mount
    ]
    copies = [source for source, _ in container.stage.copies] if container.stage else []
    sources = [os.path.abspath(path) for path in (*mounts, *copies)]
    runs = [
        manager
        for manager in managers
        if member.purpose not in _SUPPORTING
        and any(_covers(source, manager.listed.absolute_path) for source in sources)
        and (manager.kind in (member.system, member.purpose) or manager.listed.absolute_path in sources)
    ]
    if not runs and member.purpose not in (SERVER, "pgpool", *_SUPPORTING):
        return
    others = [entry["path"] for entry in as_list(container.service.get("env_file"))]
    others += [container.project.override or file.path, str(Path(file.path).with_name("Dockerfile"))]
    yield ComposeService(
        name=container.name,
        hosts=frozenset(host.lower() for host in container.hosts),
        variables={name: str(value) for name, value in container.env.items()},
        stated={
            name: FileSetting("environment", value.at.file, value.at.line, (name,), str(value))
            for name, value in container.env.items()
            if not value.unset and not is_secret(name)
        },
        inputs=[*sources, *map(os.path.abspath, others)],
        managers=[manager for manager in runs if container.find(re.escape(manager.listed.name))] or runs,
    )
