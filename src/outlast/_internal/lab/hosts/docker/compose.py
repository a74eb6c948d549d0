"""Inspects a user's Docker Compose project through the daemon, and starts it by running Compose.

Source: the labels that Compose sets, in the Compose Specification ("labels" of services, networks and
volumes).
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import os
import re
import shutil
import subprocess
from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import cache
from operator import methodcaller
from pathlib import Path
from typing import Any, Final

from outlast._internal.base.errors import ConfigError, HostError, UnavailableError
from outlast._internal.base.files import write_atomic
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.lab.hosts.docker.daemon import TIMEOUT_S, MissingError, address, ask_now, choose
from outlast._internal.lab.hosts.state import STARTED_PROJECT

PROJECT: Final = "com.docker.compose.project"
START_TIMEOUT_S: Final = 1800.0
"""The timeout for starting a project, in seconds. It is long because Compose may have to pull and build images."""


@dataclass(frozen=True, slots=True)
class ProjectContainer:
    """A running container of a Compose project.

    Attributes:
        service: The service name. In a scaled service, every container but the first has its number appended.
        ports: For each exposed TCP port, the host and port at which it is published, or None.
        commands: The command lines of the container's processes.
    """

    name: str
    service: str
    addresses: tuple[str, ...]
    ports: Mapping[int, tuple[str, int] | None]
    commands: tuple[str, ...] = field(repr=False)
    environment: Mapping[str, str] = field(repr=False)


def containers(project: str) -> list[ProjectContainer]:
    """Return a project's running containers, sorted by name. Raises UnavailableError without a daemon."""
    wanted = {"label": [f"{PROJECT}={project}", "com.docker.compose.oneoff=False"]}
    found = []
    for listed in ask_now(f"project {project}", methodcaller("containers", filters=wanted)):
        with contextlib.suppress(HostError):  # the container has just exited
            details = ask_now(project, methodcaller("inspect_container", listed["Id"]))
            processes = ask_now(project, methodcaller("top", listed["Id"], "-eww -o pid,args"))["Processes"]
            found.append(_container(details, tuple(row[-1] for row in processes or ())))
    return sorted(found, key=lambda container: container.name)


def _container(details: Any, commands: tuple[str, ...]) -> ProjectContainer:
    labels, network = details["Config"]["Labels"], details["NetworkSettings"]
    number = labels.get("com.docker.compose.container-number", "1")
    return ProjectContainer(
        name=details["Name"].lstrip("/"),
        service=labels["com.docker.compose.service"] + ("" if number == "1" else f"-{number}"),
        addresses=tuple(
            endpoint["IPAddress"] for endpoint in network["Networks"].values() if endpoint["IPAddress"]
        ),
        ports={
            int(port.removesuffix("/tcp")): _published(bound[0]) if bound else None
            for port, bound in (network["Ports"] or {}).items()
            if port.endswith("/tcp")
        },
        commands=commands,
        environment=dict(entry.partition("=")[::2] for entry in details["Config"]["Env"] or ()),
    )


def _published(binding: Mapping[str, str]) -> tuple[str, int]:
    everywhere = binding["HostIp"] in ("", "0.0.0.0", "::")
    return "127.0.0.1" if everywhere else binding["HostIp"], int(binding["HostPort"])


def read_file(container: ProjectContainer, path: str) -> bytes:
    """Return the contents of a small file in a container, or b"" if ``cat`` cannot read it. Raises HostError."""
    return ask_now(
        container.name,
        lambda daemon: bytes(
            daemon.exec_start(daemon.exec_create(container.name, ["cat", path], stderr=False))
        ),
    )


def resources(project: str) -> list[str]:
    """Return a project's containers, networks and volumes, each as "KIND NAME"."""
    wanted = {"label": f"{PROJECT}={project}"}

    def listed(daemon: Any) -> list[str]:
        # Skip names of the form /OTHER/ALIAS, which are only links to a container.
        names = (
            name for container in daemon.containers(all=True, filters=wanted) for name in container["Names"]
        )
        return [
            *(f"container {name[1:]}" for name in names if name.count("/") == 1),
            *(f"network {network['Name']}" for network in daemon.networks(filters=wanted)),
            *(f"volume {volume['Name']}" for volume in daemon.volumes(filters=wanted)["Volumes"] or ()),
        ]

    return ask_now(f"project {project}", listed)


def record_start(lab_folder: Path, project: str, before: list[str]) -> None:
    """Record that a lab is about to start a project.

    ``before`` lists the resources that the project already has.
    """
    write_atomic(
        lab_folder / STARTED_PROJECT, json.dumps({"project": project, "daemon": address(), "before": before})
    )


async def undo_start(lab_folder: Path) -> tuple[list[str], list[str]]:
    """Remove the containers, networks and volumes that a lab's Compose project has gained since ``record_start``.

    Returns two lists: the resources that it tried to remove, and the resources that still exist afterwards.
    """
    record = json.loads((lab_folder / STARTED_PROJECT).read_text())
    choose(record["daemon"])

    def gained() -> list[str]:
        return [resource for resource in resources(record["project"]) if resource not in record["before"]]

    made = gained()
    for kind in ("container", "network", "volume"):
        await asyncio.gather(
            *(asyncio.to_thread(_remove, resource) for resource in made if resource.startswith(kind))
        )
    return made, gained()


def _remove(resource: str) -> None:
    """Remove one of a project's resources. Raises HostError.

    A container is stopped cleanly first, because the files that it writes may remain after it is removed.
    """
    kind, name = resource.split()
    with contextlib.suppress(MissingError):
        if kind == "container":
            ask_now(resource, methodcaller("stop", name, timeout=10))
            ask_now(resource, methodcaller("remove_container", name, force=True, v=True))
        else:
            ask_now(resource, methodcaller(f"remove_{kind}", name))


def project_of(file: Path) -> str:
    """Return the project name that Compose uses for a file. Raises ConfigError if Compose rejects the file."""
    if not os.access(file, os.R_OK):
        raise ConfigError("the file does not exist or is not readable", file=str(file))
    if named := re.search(r"^name: \W?([\w-]+)", _compose(file, TIMEOUT_S, "config"), re.MULTILINE):
        return named[1]
    # Compose 1 does not print the project name, so derive it in the same way as Compose does.
    return re.sub(
        r"[^-_a-z0-9]", "", os.environ.get("COMPOSE_PROJECT_NAME", file.resolve().parent.name).lower()
    )


def start(file: Path, project: str) -> None:
    """Start a project with ``docker compose up --detach``. Raises ConfigError with Compose's last error line."""
    _compose(file, START_TIMEOUT_S, f"--project-name={project}", "up", "--detach")


def _compose(file: Path, timeout_s: float, *words: str) -> str:
    try:
        done = _run([*program(), f"--file={file.absolute()}", *words], timeout_s)
    except subprocess.TimeoutExpired as error:
        raise HostError(f"Docker Compose timed out after {error.timeout:g} s") from error
    if done.returncode:
        last_line = done.stderr.strip().rpartition("\n")[2]
        raise ConfigError(f"Compose failed: {last_line}", file=str(file))
    return done.stdout


@cache
def program() -> tuple[str, ...]:
    """Return the Compose command: ``docker compose``, else ``docker-compose``. Raises UnavailableError."""
    for command in (("docker", "compose"), ("docker-compose",)):
        if shutil.which(command[0]) and _run([*command, "version"], TIMEOUT_S).returncode == 0:
            return command
    raise UnavailableError("Docker Compose is not installed", hint="install the Docker Compose plugin")


def _run(argv: list[str], timeout_s: float) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        argv,
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        errors="replace",
        timeout=scaled(timeout_s),
        check=False,
    )
