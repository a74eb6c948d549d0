"""Inspects the containers in a temporary copy of the user's Compose project.

It finds which of them run the cluster, and which have yet to join it.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from glob import escape
from operator import methodcaller
from pathlib import PurePosixPath
from typing import Any, Final

from outlast._internal.lab.hosts.docker.compose import PROJECT
from outlast._internal.lab.hosts.docker.daemon import ask
from outlast._internal.lab.hosts.docker.project_control import ContainerProcess, ProjectControl
from outlast._internal.places.attached.containers.programs import PROGRAMS, is_autoctl_client, main_processes
from outlast._internal.places.attached.spec import as_name

_MANAGERS: Final = ("patroni", "repmgrd", "pg_autoctl")
_CRASHES_MIN: Final = 3
_ONLY_PRINTS: Final = re.compile(r"--(validate|generate|version|help)")
_NAMES_PROGRAM: Final = re.compile("|".join(PROGRAMS))
_ONLY_WATCHES: Final = re.compile(r"exporter|admin|backup|monitor|client|psql|bench|keeper(?<!zookeeper)")


@dataclass(frozen=True, slots=True)
class SurveyedContainer:
    """A snapshot of one container, which may be running or not.

    Attributes:
        details: The output of ``docker inspect``.
        layers: The layers of the container's image. They identify the image's content, whatever its tag is.
        programs: The main process of each cluster program in the container, by program name.
        is_node: Whether the container's command is a cluster manager, or the container has been seen to run one.
        listen_address: The first address on which the container's PostgreSQL listens, or "".
    """

    details: Any = field(repr=False)
    layers: tuple[str, ...]
    programs: dict[str, ContainerProcess]
    is_node: bool = False
    listen_address: str = ""

    @property
    def name(self) -> str:
        return str(self.details["Name"]).lstrip("/")

    @property
    def service(self) -> str:
        return str(self.details["Config"]["Labels"]["com.docker.compose.service"])

    @property
    def number(self) -> str:
        """Which of its service's replicas the container is, counted from 1."""
        return str(self.details["Config"]["Labels"].get("com.docker.compose.container-number", "1"))

    @property
    def host(self) -> str:
        """The container's name in drills and reports: the service name, with a number for any replica but the first."""
        return as_name(self.service if self.number == "1" else f"{self.service}-{self.number}")

    @property
    def networks(self) -> dict[str, Any]:
        """The container's endpoint in each network where it has an address, by network name.

        The network with PostgreSQL's listen address comes first.
        """
        endpoints = sorted(
            self.details["NetworkSettings"]["Networks"].items(),
            key=lambda item: (item[1]["IPAddress"] != self.listen_address, item[0]),
        )
        return {name: endpoint for name, endpoint in endpoints if endpoint["IPAddress"]}

    @property
    def address(self) -> str:
        return next((str(endpoint["IPAddress"]) for endpoint in self.networks.values()), "")

    @property
    def assigned_addresses(self) -> dict[str, str]:
        """The container's addresses that Docker assigned dynamically, by network."""
        return {
            network: endpoint["IPAddress"]
            for network, endpoint in self.networks.items()
            if not (endpoint["IPAMConfig"] or {}).get("IPv4Address")
        }

    @property
    def environment(self) -> dict[str, str]:
        return dict(entry.partition("=")[::2] for entry in self.details["Config"]["Env"] or ())

    @property
    def state(self) -> str:
        """The container's status in Docker, or ``done`` for a job that has succeeded.

        A container that runs a cluster manager is never ``done``, because Patroni as PID 1 exits with 0 even after a
        failed bootstrap.
        """
        state = self.details["State"]
        has_succeeded = (state["Status"], state["ExitCode"]) == ("exited", 0)
        return "done" if has_succeeded and not self.is_node else str(state["Status"])

    @property
    def restarts(self) -> int:
        return int(self.details["RestartCount"])

    @property
    def keeps_crashing(self) -> bool:
        return self.restarts >= _CRASHES_MIN

    def has_crashed_since(self, earlier: Sequence[SurveyedContainer]) -> bool:
        """Return whether the container is in a crash loop that is still going on.

        That is so if it is restarting now, or has more restarts than in `earlier`, a previous list of snapshots.
        """
        is_newer = any(old.name == self.name and old.restarts < self.restarts for old in earlier)
        return self.keeps_crashing and (is_newer or self.state == "restarting")

    @property
    def has_ended(self) -> bool:
        """Whether the container is down, and Docker will not start it again."""
        return self.state in ("exited", "done", "dead")

    def resembles(self, members: Sequence[SurveyedContainer]) -> bool:
        """Return whether the container's image or name suggests that it belongs to the cluster."""
        label = f"{self.service} {self.details['Config']['Image'].rpartition('/')[2]}"
        if self.is_node:
            return True
        if self.state == "done" or _ONLY_WATCHES.search(self.service):
            return False
        return any(self.layers == member.layers for member in members) or bool(_NAMES_PROGRAM.search(label))

    def is_twin_of(self, members: Sequence[SurveyedContainer]) -> bool:
        """Return whether the container has the same image and command as one of the cluster's `members`.

        If so, it is expected to join the cluster too.
        """
        return any(self.recipe == member.recipe for member in members)

    @property
    def recipe(self) -> tuple[object, ...]:
        return self.layers, self.details["Path"], self.details["Args"]


async def survey(
    project: str, control: ProjectControl, earlier: Sequence[SurveyedContainer] = ()
) -> list[SurveyedContainer]:
    """Return a project's containers, sorted by host name. `earlier` is the result of the previous survey."""
    nodes = {container.details["Id"] for container in earlier if container.is_node}
    wanted = {"label": [f"{PROJECT}={project}", "com.docker.compose.oneoff=False"]}
    found = []
    for listed in await ask(f"project {project}", methodcaller("containers", all=True, filters=wanted)):
        details = await control.inspect(listed["Id"])
        image = await control.docker(details["Image"], "inspect_image")
        programs = main_processes(await control.processes(listed["Id"]))
        is_node = listed["Id"] in nodes or _runs_manager(details, programs)
        listens = (
            await _listen_address(control, listed["Id"], programs["postgres"])
            if "postgres" in programs
            else ""
        )
        found.append(SurveyedContainer(details, tuple(image["RootFS"]["Layers"]), programs, is_node, listens))
    return sorted(found, key=lambda container: container.host)


async def _listen_address(control: ProjectControl, name: str, server: ContainerProcess) -> str:
    """Return a server's first listen address, which is the sixth line of its postmaster.pid."""
    files = await control.read(name, f"{escape(server.directory)}/postmaster.pid")
    return "".join("".join(files.values()).splitlines()[5:6]).strip()


def _runs_manager(details: Any, programs: Mapping[str, ContainerProcess]) -> bool:
    """Return whether a container's command or one of its processes is a manager that is meant to keep running."""
    commands = [process.argv for program, process in programs.items() if program in _MANAGERS]
    name = PurePosixPath(details["Path"]).name
    if name in _MANAGERS and not is_autoctl_client(name, details["Args"]):
        commands.append(details["Args"])
    return any(not any(map(_ONLY_PRINTS.match, command)) for command in commands)
