"""Creates, starts, kills and removes a lab's containers. Labels identify the lab that owns each container."""

from __future__ import annotations

import asyncio
import contextlib
import socket
import struct
import sys
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from outlast._internal.base.clock import now_ns
from outlast._internal.base.errors import HostError, UnavailableError
from outlast._internal.base.timeout_scaling import scaled, scaled_deadline_ns
from outlast._internal.lab.hosts import accounts
from outlast._internal.lab.hosts.agent import messages
from outlast._internal.lab.hosts.agent.messages import INIT_SOCKET
from outlast._internal.lab.hosts.agent.programs import minimal_env, psql_env
from outlast._internal.lab.hosts.code_folders import code_folders
from outlast._internal.lab.hosts.docker import health, interpreter
from outlast._internal.lab.hosts.docker.daemon import MissingError, ask, ask_now
from outlast._internal.lab.hosts.docker.image import machine_image, mounts, shared_folders
from outlast._internal.lab.hosts.program_folders import program_folders
from outlast._internal.lab.hosts.state import cache_folder, runs_folder

LAB_LABEL: Final = "org.outlast.lab"
FOLDER_LABEL: Final = "org.outlast.folder"
"""The label that holds the lab's directory.

The name alone does not identify a lab, because labs in different state directories can share a name.
"""

HEALTH: Final = {"interval": 15 * 10**9, "timeout": 5 * 10**9, "retries": 2, "start_period": 60 * 10**9}
"""Docker's health check settings, with times in nanoseconds. Each check uses about 75 ms of CPU time."""

START_TIMEOUT_S: Final = 20.0
_PEER: Final = struct.Struct("=iII")  # ucred of unix(7): pid, uid, gid
_LOOK_S: Final = 1.0
_CONNECT_TIMEOUT_S: Final = 5.0


@dataclass(frozen=True, slots=True)
class ContainerPlan:
    """The specification of a container.

    Attributes:
        folder: The directory that holds the agent's socket. It is mounted writable.
        writable: Other directories to mount writable.
        role: "lab" for the lab's control container, of which there is one for each lab, or "" for the container of
            a host.
        ports: A mapping from each container port to the port on the machine at which Docker publishes it.
        followed: Directories whose submounts, both present and future, are visible in the container.
        has_own_files: Whether the image contains its own programs. False for the default, empty image, into
            which the machine's files are mounted.
    """

    name: str
    hostname: str
    address: str
    network: str
    image: str
    folder: Path
    writable: tuple[Path, ...]
    labels: dict[str, str]
    role: str = ""
    ports: Mapping[int, int] = field(default_factory=dict)
    followed: tuple[Path, ...] = ()
    has_own_files: bool = False


def labels(lab_folder: Path) -> dict[str, str]:
    """Return the labels to put on every Docker object that belongs to a lab."""
    return {LAB_LABEL: lab_folder.name, FOLDER_LABEL: str(lab_folder)}


def of_lab(lab_folder: Path) -> dict[str, list[str]]:
    """Return the Docker API filter that selects a lab's objects."""
    return {"label": [f"{name}={value}" for name, value in labels(lab_folder).items()]}


async def find(plan: ContainerPlan) -> str | None:
    """Return the id of the planned container, or None if it does not exist.

    A container that has the same name but lacks the lab's labels is ignored.
    """
    wanted = {
        "name": [f"^/{plan.name}$"],
        "label": [f"{name}={value}" for name, value in plan.labels.items()],
    }
    found = await ask("listing containers", lambda daemon: daemon.containers(all=True, filters=wanted))
    return found[0]["Id"] if found else None


async def start(plan: ContainerPlan) -> None:
    """Start a container, creating it if necessary, and wait until its agent accepts connections.

    Raises UnavailableError if a container outside this lab has the same name, and HostError for other
    failures.
    """
    try:
        own = await find(plan) or await make(plan)
    except MissingError:  # the image has been removed
        if plan.has_own_files:
            raise
        await machine_image()
        own = await make(plan)
    await ask(f"container {plan.name}", lambda daemon: daemon.start(own))
    await _answers(plan)


async def kill(plan: ContainerPlan) -> None:
    """Kill all processes in a container at once. It is not an error if the container is stopped or missing."""
    if (own := await find(plan)) is None:
        return
    with contextlib.suppress(MissingError):
        try:
            await ask(f"container {plan.name}", lambda daemon: daemon.kill(own))
        except HostError as error:
            if "is not running" not in error.message:
                raise


async def make(plan: ContainerPlan) -> str:
    """Create a container without starting it, and return its id."""
    visible = (interpreter.binds() if plan.has_own_files else _machine_binds(plan)) | {
        cache_folder(): cache_folder()
    }
    visible = {folder: folder for folder in program_folders()} | visible
    module = "outlast._internal.lab.hosts.docker.process_one"
    command = [
        sys.executable,
        "-m",
        module,
        str(plan.folder),
        plan.address,
        *([plan.role] if plan.role else []),
    ]
    made = await ask(
        f"container {plan.name}",
        lambda daemon: daemon.create_container(
            plan.image,
            entrypoint=command,
            user="0:0",
            name=plan.name,
            hostname=plan.hostname,
            environment=minimal_env(plan.folder) | psql_env(plan.folder),
            working_dir="/",
            ports=list(plan.ports),
            labels=plan.labels,
            stop_signal="SIGKILL",
            healthcheck={
                "test": ["CMD", sys.executable, "-PS", health.__file__, str(plan.folder), plan.address],
                **HEALTH,
            },
            host_config=daemon.create_host_config(
                network_mode=plan.network,
                port_bindings={own: ("127.0.0.1", port) for own, port in plan.ports.items()},
                mounts=mounts((plan.folder, runs_folder(), *plan.writable), visible, plan.followed),
                tmpfs={"/run": "mode=0755,exec", "/tmp": "mode=1777,exec"},
                shm_size="1g",
                cap_add=["NET_ADMIN", "SYS_PTRACE"],  # socket_guard reads addresses from a program's memory
                # PostgreSQL refuses to run as root, so it runs as another user in its own user namespace. Docker's
                # default seccomp profile forbids creating a user namespace.
                security_opt=["seccomp=unconfined"],
            ),
            networking_config=daemon.create_networking_config(
                {
                    plan.network: daemon.create_endpoint_config(
                        ipv4_address=plan.address, aliases=[plan.hostname]
                    )
                }
            ),
        ),
    )
    return str(made["Id"])


def _machine_binds(plan: ContainerPlan) -> dict[Path, Path]:
    lab_folder = Path(plan.labels[FOLDER_LABEL])
    accounts.write_copies(lab_folder)
    ours = (Path(sys.prefix), Path(sys.base_prefix), *code_folders())
    return {folder: folder for folder in (*shared_folders(), *ours)} | accounts.copies(lab_folder)


async def remove(*ids: str) -> None:
    """Force-remove containers by id, in parallel. Containers that no longer exist are ignored."""

    def remove_one(own: str) -> None:
        with contextlib.suppress(MissingError):
            ask_now("removing a container", lambda daemon: daemon.remove_container(own, force=True, v=True))

    # Use a dedicated pool, because asyncio's default pool can have fewer threads than a lab has containers.
    with ThreadPoolExecutor(len(ids) or 1) as threads:
        await asyncio.gather(*(asyncio.wrap_future(threads.submit(remove_one, own)) for own in ids))


def answers(folder: Path) -> bool:
    """Return whether an agent is listening on the socket in this directory."""
    return agent_pid(folder) is not None


def agent_pid(folder: Path) -> int | None:
    """Return the pid, on the machine, of the agent that listens in this directory, or None if there is none."""
    try:
        with messages.connect(folder / INIT_SOCKET, scaled(_CONNECT_TIMEOUT_S)) as line:
            return int(_PEER.unpack(line.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, _PEER.size))[0])
    except OSError:
        return None


async def _answers(plan: ContainerPlan) -> None:
    """Wait until a container's agent accepts connections. If the container exits, raise HostError with its log."""
    deadline = scaled_deadline_ns(START_TIMEOUT_S)
    look_ns = now_ns()
    while not answers(plan.folder):
        if now_ns() > look_ns + _LOOK_S * 1e9:
            look_ns = now_ns()
            container = await ask(
                f"container {plan.name}", lambda daemon: daemon.inspect_container(plan.name)
            )
            if not container["State"]["Running"]:
                said = await ask(plan.name, lambda daemon: daemon.logs(plan.name, tail=20))
                last_words = said.decode(errors="replace").strip() or container["State"]["Error"]
                raise HostError(f"container {plan.name} exited immediately: {last_words[-2000:]}")
            if now_ns() > deadline:
                raise UnavailableError(
                    f"container {plan.name} is running, but its agent is unreachable at {plan.folder / INIT_SOCKET}",
                    hint="use a Docker daemon that shares this machine's file system; Docker Desktop and remote "
                    "daemons do not",
                )
        await asyncio.sleep(0.01)
