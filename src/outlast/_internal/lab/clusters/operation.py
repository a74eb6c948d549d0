"""An operator's actions on a running cluster: add, remove, reseed, maintain, pause and restart.

Each system implements the actions, through the optional interfaces in ``lab/interfaces/base.py``. This module has the
logic that all systems share: it chooses names and addresses, keeps the lab's stored spec up to date, and locks the
lab, except for a restart.
"""

from __future__ import annotations

import contextlib
import fcntl
import re
from collections.abc import Iterator, Sequence
from typing import Final

from pydantic import ValidationError

from outlast._internal.base.config.cluster import ClusterSpec, NodeSpec, Role, with_node
from outlast._internal.base.errors import ClusterError, ConfigError, UnavailableError
from outlast._internal.lab.clusters.lookup import keep_spec
from outlast._internal.lab.clusters.restart import restart_member
from outlast._internal.lab.clusters.service_registry import process_names, refresh_services
from outlast._internal.lab.clusters.zone_links import apply_links
from outlast._internal.lab.hosts.ports import bind_port
from outlast._internal.lab.interfaces import maintenance
from outlast._internal.lab.interfaces.base import (
    Cluster,
    Maintainable,
    NodeView,
    Pausable,
    Progress,
    Reseedable,
    Resizable,
    Restartable,
)
from outlast._internal.lab.interfaces.wait import wait_for, wait_until_ready

WHOLE_TIMEOUT_S: Final = 120.0
ANOTHER_PORT: Final = "choose another port with --port, or omit --port to use any free port"
LOCK: Final = "operate.lock"
_NUMBERED: Final = re.compile(r"(?P<stem>.*[^0-9])(?P<number>[0-9]+)")


@contextlib.contextmanager
def one_operator(cluster: Cluster) -> Iterator[None]:
    """Lock a lab against other callers of this function. Raises ClusterError if it is already locked."""
    with (cluster.lab.folder / LOCK).open("w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError as error:
            raise ClusterError(
                f"another command is modifying lab {cluster.lab.name}", hint="try again when it has finished"
            ) from error
        yield


def known(cluster: Cluster, node: str) -> None:
    """Raise ConfigError when a cluster has no node of that name."""
    names = [node.name for node in cluster.spec.nodes]
    if node not in names:
        raise ConfigError(f"unknown node {node}", hint=f"nodes: {', '.join(names)}")


def known_member(cluster: Cluster, name: str) -> None:
    """Raise ConfigError unless ``name`` is a member of the cluster and has a process that can be stopped."""
    names = [member.name for member in cluster.spec.members()]
    if name not in names or name not in cluster.lab.hosts:
        raise ConfigError(f"unknown node {name}", hint=f"nodes: {', '.join(names)}")
    if not process_names(cluster, name):
        raise ConfigError(f"{name} has no process to stop")


def stopped_members(cluster: Cluster) -> list[str]:
    """Return the members that the user has stopped."""
    return [name for name, host in cluster.lab.hosts.items() if maintenance.is_stopped(host)]


async def wait_for_running_members(cluster: Cluster, timeout_s: float) -> None:
    """Wait until the cluster is healthy, apart from the members that the user has stopped. Raises ClusterError."""
    stopped = stopped_members(cluster)
    if not stopped:
        await wait_until_ready(cluster, timeout_s)
        return

    async def unmet() -> str:
        view = await cluster.view()
        if view.primary is None:
            return view.missing
        expected = [
            node for node in view.nodes if node.name not in stopped and node.state != maintenance.STATE
        ]
        return ", ".join(f"{node.name} is {node.state}" for node in expected if not node.healthy)

    await wait_for(unmet, timeout_s, "the running nodes to become healthy")


def _refuse_stopped(cluster: Cluster, name: str) -> None:
    """Raise ClusterError if the user has stopped a member, which the caller's action would start."""
    if name in stopped_members(cluster):
        raise ClusterError(f"{name} is stopped", hint=f"run `outlast start {name}` first")


def next_name(spec: ClusterSpec, neighbours: Sequence[ClusterSpec] = ()) -> str:
    """Return a name for a new node: the prefix of the last numbered node, followed by the next free number.

    The name also differs from all member names in ``neighbours``, the other clusters that are defined in the same
    cluster file.
    """
    matches = [match for node in spec.nodes if (match := _NUMBERED.fullmatch(node.name))]
    taken = {member.name for cluster in (spec, *neighbours) for member in cluster.members()}
    stem = matches[-1]["stem"] if matches else "pg-node-"
    number = 1 + max((int(match["number"]) for match in matches if match["stem"] == stem), default=0)
    while f"{stem}{number}" in taken:
        number += 1
    return f"{stem}{number}"


async def add_node(
    cluster: Cluster,
    name: str | None,
    progress: Progress,
    *,
    role: Role = "standby",
    port: int | None = None,
    priority: int | None = None,
    neighbours: Sequence[ClusterSpec] = (),
) -> NodeView:
    """Add a node, and return its status once it is streaming. After a failure, try to remove the node again.

    The default name comes from ``next_name``. The node must not take a name, address or port of the
    ``neighbours``, which are the other clusters in the same file.

    Raises:
        ConfigError: The name or the port is in use.
        UnavailableError: The system or the lab does not support adding a node.
        ClusterError: The node did not start streaming.
    """
    if not isinstance(cluster, Resizable):
        raise UnavailableError(f"{cluster.spec.system} does not support adding a node to a running cluster")
    _require_one_site(cluster)
    for setting, owned in (("disks", cluster.spec.disks), ("clocks", cluster.spec.clocks)):
        if owned:
            raise UnavailableError(
                f"cannot add a node to a lab with {setting}=on: per-node {setting} can only be created when the lab "
                "starts"
            )
    if cluster.spec.hostnames != "off":
        raise UnavailableError(
            "cannot add a node to a lab that uses host names: the other nodes could not resolve its name",
            hint="start the lab with --set hostnames=off",
        )
    with one_operator(cluster):
        before = cluster.spec
        wanted = name or next_name(before, neighbours)
        _require_unique(wanted, port, neighbours)
        used = {host.address for host in cluster.lab.hosts.values()}
        used |= {member.address for neighbour in neighbours for member in neighbour.members()}
        if wanted in cluster.lab.hosts:
            raise ConfigError(
                f"host {wanted} already exists",
                hint="choose another name; outlast status lists the names in use",
            )
        address = next((spare for spare in before.spare_addresses() if spare not in used), None)
        if address is None:
            raise ConfigError(f"subnet {before.subnet} has no free addresses")
        try:
            node = NodeSpec(name=wanted, address=address, role=role, port=port, priority=priority)
            after = with_node(before, node)
        except ValidationError as error:
            said = error.errors()[0]["msg"].removeprefix("Value error, ")
            hint = None if port is None else ANOTHER_PORT
            raise ConfigError(said, key=wanted[:80], hint=hint) from error
        if port is not None:
            _check_free(wanted, port)
        cluster.spec = after
        keep_spec(cluster)  # store it first, so that remove-node knows the node if Outlast is killed
        try:
            progress(f"cloning {wanted} from the primary")
            await cluster.add_node(next(node for node in after.nodes if node.name == wanted))
        except BaseException:
            with contextlib.suppress(Exception):
                await cluster.remove_node(wanted)
            cluster.spec = before
            keep_spec(cluster)
            raise
        await refresh_services(cluster)
        return (await cluster.view()).node(wanted)


def _require_unique(name: str, port: int | None, neighbours: Sequence[ClusterSpec]) -> None:
    """Raise ConfigError if another cluster has this name or port, even if that cluster is not running."""
    for neighbour in neighbours:
        if any(member.name == name for member in neighbour.members()):
            raise ConfigError(f"{neighbour.name} already has a host named {name}", hint="choose another name")
        if port in neighbour.ports.values():
            raise ConfigError(f"port {port} belongs to {neighbour.name}", hint=ANOTHER_PORT)


def _require_one_site(cluster: Cluster) -> None:
    if cluster.spec.standby_cluster:
        raise UnavailableError(
            "cannot add or remove nodes in a lab that has a standby cluster",
            hint="change the nodes in the cluster file, and start a new lab",
        )


def _check_free(name: str, port: int) -> None:
    """Raise ConfigError if the port is in use. This is checked before anything is created."""
    try:
        bind_port(name, port).close()
    except UnavailableError as error:
        raise ConfigError(error.message, hint=ANOTHER_PORT) from error


async def remove_node(cluster: Cluster, name: str, progress: Progress) -> None:
    """Remove a standby from the cluster and the lab. See ``Resizable.remove_node`` for the errors."""
    _require_one_site(cluster)
    if not isinstance(cluster, Resizable):
        raise UnavailableError(
            f"{cluster.spec.system} does not support removing a node from a running cluster"
        )
    known(cluster, name)
    if len(cluster.spec.nodes) == 1:
        raise ConfigError(
            f"cannot remove {name}: it is the only node", hint="to remove the lab, run outlast down"
        )
    spec = cluster.spec
    left = sum(node.role != "read-only" for node in spec.nodes if node.name != name) - 1
    if spec.sync_standbys > max(left, 1) and not spec.traits.adapts_sync:
        raise ConfigError(
            f"removing {name} would leave too few standbys for sync_standbys={spec.sync_standbys}",
            hint="add a standby first with outlast add-node",
        )
    with one_operator(cluster):
        progress(f"removing {name}")
        await cluster.remove_node(name)
        keep_spec(cluster)
        # Reapply the network conditions between zones. Otherwise a new host that reuses the removed node's address
        # would inherit that node's conditions.
        await apply_links(cluster)
        await refresh_services(cluster)


async def reseed(cluster: Cluster, node: str, progress: Progress) -> None:
    """Replace a standby's data with a copy of the primary's. See ``Reseedable.reseed`` for the errors."""
    if not isinstance(cluster, Reseedable):
        raise UnavailableError(f"{cluster.spec.system} does not support reseeding a node")
    known(cluster, node)
    _refuse_stopped(cluster, node)
    with one_operator(cluster):
        progress(f"reseeding {node} from the primary")
        await cluster.reseed(node)


async def set_maintenance(cluster: Cluster, node: str, on: bool, progress: Progress) -> None:
    """Put a standby into maintenance mode or take it out. See ``Maintainable.set_maintenance`` for the errors."""
    if not isinstance(cluster, Maintainable):
        raise UnavailableError(f"{cluster.spec.system} has no maintenance mode for nodes")
    known(cluster, node)
    with one_operator(cluster):
        if on != (node in await cluster.in_maintenance()):
            progress(f"{node} is {'entering' if on else 'leaving'} maintenance mode")
            await cluster.set_maintenance(node, on)


async def set_paused(cluster: Cluster, on: bool, progress: Progress) -> None:
    """Pause or resume the cluster manager's automatic actions. See ``Pausable.set_paused`` for the errors."""
    if not isinstance(cluster, Pausable):
        raise UnavailableError(
            f"{cluster.spec.system} does not support pausing a cluster",
            hint="to put one standby into maintenance mode, run outlast maintenance NODE on"
            if isinstance(cluster, Maintainable)
            else None,
        )
    with one_operator(cluster):
        progress("applying the change to every node")
        await cluster.set_paused(on)


async def restart_all(
    cluster: Cluster,
    members: Sequence[str],
    progress: Progress,
    *,
    primary_first: bool = False,
    ready_s: float = WHOLE_TIMEOUT_S,
) -> list[str]:
    """Restart members one at a time, wait for a healthy cluster after each, and return the order that was used.

    Services and members of the consensus store are restarted before the database nodes. The primary is the
    last of the nodes, or the first if ``primary_first`` is true.

    Raises:
        ConfigError: A member is unknown or has no process to restart.
        UnavailableError: The system cannot restart a server on request.
        ClusterError: The user has stopped a member.
    """
    nodes = [node.name for node in cluster.spec.nodes]
    others = [name for name in members if name not in nodes]
    for name in others:
        known_member(cluster, name)
    for name in members:
        _refuse_stopped(cluster, name)
    if len(others) < len(members) and not isinstance(cluster, Restartable):
        raise UnavailableError(f"{cluster.spec.system} does not support restarting a server on request")
    primary = (await cluster.view()).primary
    order = sorted(members, key=lambda name: (name in nodes, (name == primary) is not primary_first))
    for name in order:
        progress(f"restarting {name}")
        if name in others:
            await restart_member(cluster, name)
        elif isinstance(cluster, Restartable):
            await cluster.restart(name)
        await wait_for_running_members(cluster, ready_s)
    return order
