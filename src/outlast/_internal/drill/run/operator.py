"""Simulates a human operator for a system that needs one, while a drill or another test runs."""

from __future__ import annotations

import contextlib
from collections.abc import AsyncIterator, Callable
from pathlib import Path

from outlast._internal.lab.interfaces.base import Cluster, OperatedByHand
from outlast._internal.lab.interfaces.operator_log import recorded
from outlast._internal.lab.interfaces.service import SERVICES
from outlast._internal.lab.interfaces.supervisor import lab_task
from outlast._internal.results.history.operator_actions import OperatorAction


def script_folders(cluster: Cluster) -> list[Path]:
    """Return the directories to which a run writes the list of operator actions that it forbids.

    Outlast reads the list from the lab's directory. The scripts that act as an operator on a service's host read it
    from that host's directory.
    """
    hosts = cluster.lab.hosts
    names = (
        service.name for service in cluster.spec.services if SERVICES[service.kind].runs_operator_scripts
    )
    return [cluster.lab.folder, *(hosts[name].folder for name in names if name in hosts)]


def operator_actions(cluster: Cluster, since_ns: int) -> tuple[OperatorAction, ...]:
    """Return the operator actions that Outlast and its scripts have taken since ``since_ns``, in time order."""
    return recorded([cluster.lab.folder, *(host.folder for host in cluster.lab.hosts.values())], since_ns)


@contextlib.asynccontextmanager
async def operator(cluster: Cluster, say: Callable[[str], None]) -> AsyncIterator[None]:
    """Act as the cluster's operator until the block ends, if the cluster implements ``OperatedByHand``.

    Args:
        say: Receives a message for each action.
    """
    if not isinstance(cluster, OperatedByHand):
        yield
        return
    async with lab_task("simulated operator", cluster.operate(say), cluster.lab.folder):
        yield
