"""Operates the containers of a Compose project that Outlast owns."""

from __future__ import annotations

import asyncio
import contextlib
import json
import os
import sys
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from ipaddress import IPv4Address
from operator import methodcaller
from pathlib import Path
from typing import Any, Final

from outlast._internal.base.clock import now_ns
from outlast._internal.base.errors import HostError, UnavailableError
from outlast._internal.base.timeout_scaling import scaled, scaled_deadline_ns
from outlast._internal.lab.hosts.agent.messages import INIT_SOCKET
from outlast._internal.lab.hosts.agent.request_client import RequestClient
from outlast._internal.lab.hosts.code_folders import code_folders
from outlast._internal.lab.hosts.docker import container
from outlast._internal.lab.hosts.docker.compose import PROJECT
from outlast._internal.lab.hosts.docker.daemon import ask
from outlast._internal.lab.hosts.docker.image import machine_image, mounts, shared_folders

_AGENT: Final = "outlast._internal.lab.hosts.docker.outside_agent"
_AGENT_CAPABILITIES: Final = (
    "SYS_PTRACE",  # to open a container's root directory and namespaces in /proc
    "SYS_ADMIN",  # to enter a container's network namespace
    "NET_ADMIN",  # to drop packets in that namespace
    "KILL",  # to signal processes of any user in a container
    "SYS_CHROOT",  # to resolve symlinks inside a container's root
    "DAC_OVERRIDE",  # to read any file in a container, and to create the agent's socket
    "CHOWN",  # to make the user who runs Outlast the owner of that socket
)
_COMMAND_S: Final = 90.0
_PLACEHOLDERS_MAX: Final = 32
_IDLE: Final = ("sleep", "infinity")


@dataclass(frozen=True, slots=True)
class ContainerProcess:
    """A process, as seen from inside its container.

    Attributes:
        started: The start time, in clock ticks since the machine booted.
        user: The process's owner, as ``UID:GID``.
    """

    pid: int
    parent: int
    started: int
    name: str
    is_stopped: bool
    user: str
    directory: str
    argv: list[str] = field(repr=False)


class ProjectControl:
    """Operates containers by their names. Every method may raise HostError.

    Args:
        folder: A private directory for the socket of the agent, a helper container that injects the faults.
    """

    def __init__(self, project: str, folder: Path) -> None:
        self._project, self._folder = project, folder
        self.addressing = asyncio.Lock()
        """A lock that is held while a container releases its IP addresses and reacquires them."""

    async def start_agent(self) -> None:
        """Start the helper container that runs ``outside_agent``, which inspects the containers and injects faults.

        The helper has the project's label, so it is removed together with the project.
        """
        agent = await self._run(
            [sys.executable, "-m", _AGENT, str(self._folder / INIT_SOCKET)],
            [self._folder],
            network_mode="none",
            pid_mode="host",
            cap_add=list(_AGENT_CAPABILITIES),
        )
        deadline = scaled_deadline_ns(container.START_TIMEOUT_S)
        while not container.answers(self._folder):
            if now_ns() > deadline or not (await self.inspect(agent))["State"]["Running"]:
                log = (await self.docker(agent, "logs", tail=1)).decode(errors="replace").strip()
                raise UnavailableError(
                    f"the container that injects the faults did not start: {log or 'its socket is unreachable'}",
                    hint="use a Docker daemon on this machine; Docker Desktop and remote daemons do not work",
                )
            await asyncio.sleep(0.05)

    async def docker(self, name: str, method: str, **arguments: object) -> Any:
        """Call a method of Docker's API on a container."""
        return await ask(name, methodcaller(method, name, **arguments))

    async def inspect(self, name: str) -> Any:
        return await self.docker(name, "inspect_container")

    async def call(self, name: str, function: str, **arguments: object) -> Any:
        """Have the helper container run a function of ``outside_agent`` on the container ``name``.

        Return the function's result, or None if the container ``name`` is not running.
        """
        details = await self.inspect(name)
        shared = {details["HostConfig"][mode] for mode in ("NetworkMode", "PidMode")}
        if (details["Config"]["Labels"] or {}).get(PROJECT) != self._project or "host" in shared:
            raise HostError(f"{name} is not an isolated container of {self._project}")
        if not (init := details["State"]["Pid"]):
            return None
        target = {"init": init, "container": details["Id"]}
        with contextlib.closing(RequestClient(self._folder / INIT_SOCKET)) as agent:
            request: Any = {"op": "call", "call": function, "arguments": arguments, **target}
            _reply, (result,) = await agent.request(request)
        with os.fdopen(result) as file:
            return json.load(file)

    async def processes(self, name: str) -> list[ContainerProcess]:
        """Return a container's processes, the oldest first."""
        found = [ContainerProcess(**fields) for fields in await self.call(name, "processes") or ()]
        return sorted(found, key=lambda process: (process.started, process.pid))

    async def read(self, name: str, *patterns: str) -> dict[str, str]:
        """Return the text of a container's files that match the glob patterns, keyed by path."""
        return await self.call(name, "read", patterns=patterns) or {}

    async def environment(self, name: str, process: ContainerProcess) -> dict[str, str]:
        """Return the variables with which a process was started."""
        text = "".join((await self.read(name, f"/proc/{process.pid}/environ")).values())
        return dict(entry.partition("=")[::2] for entry in text.split("\0") if "=" in entry)

    async def run_beside(self, name: str, process: ContainerProcess, argv: Sequence[str]) -> tuple[int, str]:
        """Run a command in a container with the same user, working directory and environment as ``process``.

        Returns the command's exit status and output.
        """
        variables = await self.environment(name, process)
        made = await self.docker(
            name,
            "exec_create",
            cmd=list(argv),
            user=process.user,
            workdir=process.directory,
            environment=variables,
        )
        try:
            output = await asyncio.wait_for(self.docker(made["Id"], "exec_start"), scaled(_COMMAND_S))
        except TimeoutError:
            raise HostError(f"{name}: {argv[0]} did not finish within {scaled(_COMMAND_S):g} s") from None
        return (await self.docker(made["Id"], "exec_inspect"))["ExitCode"], output.decode(errors="replace")

    async def boot(self, name: str, addresses: Mapping[str, str]) -> None:
        """Start a container with its previous IP addresses. The caller must hold the ``addressing`` lock.

        Args:
            addresses: The container's previous address in each network, keyed by network name.
        """
        placeholders = await self.take_lower_addresses(addresses)
        try:
            await self.docker(name, "start")
        finally:
            await container.remove(*placeholders)

    async def take_lower_addresses(self, addresses: Mapping[str, str]) -> list[str]:
        """Start an idle container on each free IP address below the given addresses. Return the new containers' ids.

        Docker gives a starting container the lowest free address. With the lower addresses taken, a restarted
        container gets its previous address back, as a real machine would.

        Args:
            addresses: The address to reserve in each network, keyed by network name.
        """
        placeholders = []
        for network, address in addresses.items():
            details = await self.docker(network, "inspect_network")
            pool = details["IPAM"]["Config"][0]
            first = IPv4Address((pool.get("IPRange") or pool["Subnet"]).partition("/")[0])
            taken = {user["IPv4Address"].partition("/")[0] for user in details["Containers"].values()}
            taken.add(pool.get("Gateway") or str(first + 1))
            lower = {str(first + offset) for offset in range(1, int(IPv4Address(address)) - int(first))}
            if len(lower - taken) > _PLACEHOLDERS_MAX:
                raise HostError(f"cannot keep the address {address} in the network {network}")
            placeholders += [await self._run(_IDLE, [], network_mode=network) for _ in lower - taken]
        return placeholders

    async def _run(self, argv: Sequence[str], writable: Sequence[Path], **options: object) -> str:
        """Start a helper container that mounts this machine's programs, and return its id.

        The container has no capabilities except those that ``options`` adds.
        """
        options |= {"cap_drop": ["ALL"], "security_opt": ["no-new-privileges"], "read_only": True}
        folders = (*shared_folders(), Path(sys.prefix), Path(sys.base_prefix), *code_folders())
        visible = {folder: folder for folder in folders if folder != Path("/etc")}
        config = await ask(
            "a container",
            methodcaller("create_host_config", mounts=mounts(writable, visible, ()), **options),
        )
        labels = {PROJECT: self._project, "com.docker.compose.oneoff": "True"}
        made = await self.docker(
            await machine_image(),
            "create_container",
            entrypoint=list(argv),
            environment={"PYTHONPATH": os.pathsep.join(map(str, code_folders()))},
            labels=labels,
            stop_signal="SIGKILL",
            host_config=config,
        )
        await self.docker(made["Id"], "start")
        return str(made["Id"])
