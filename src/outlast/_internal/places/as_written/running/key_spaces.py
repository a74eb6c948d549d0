"""Follows where each running Patroni of a lab keeps its keys. A drill's commands may move them."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Sequence

from outlast._internal.base.errors import ConfigError
from outlast._internal.deployment.model.key_spaces import KeySpace
from outlast._internal.deployment.services import services_of
from outlast._internal.lab.hosts.base import ProcessInfo
from outlast._internal.places.as_written.running.cluster import StackCluster
from outlast._internal.places.as_written.running.logins.live_files import (
    live_stack,
    patroni_config,
    shell_of,
)


class RunningKeySpaces:
    """Reads a node's files and variables once for each process of Patroni, which chooses its keys when it starts."""

    def __init__(self, cluster: StackCluster) -> None:
        self._cluster = cluster
        self._pids: dict[str, int] = {}
        self._spaces: dict[str, KeySpace] = {}

    async def separate(self, node: str, processes: Sequence[ProcessInfo]) -> str | None:
        """Return the key space of a node's Patroni, or None unless another node's has a different one."""
        names = self._cluster.command_names("patroni")
        pids = [process.pid for process in processes if process.name in names and process.state != "Z"]
        if self._pids.get(node) not in pids:
            self._spaces.pop(node, None)
            if pids:
                self._pids[node] = min(pids)
                await self._read(node)
        if node in self._spaces and len(set(self._spaces.values())) > 1:
            return str(self._spaces[node])
        return None

    async def _read(self, node: str) -> None:
        stack = await asyncio.to_thread(live_stack, self._cluster, node)
        for service in services_of(stack.hosts[0]):
            if service.program == "patroni" and (shell := await shell_of(self._cluster, service)):
                with contextlib.suppress(ConfigError):
                    local = await asyncio.to_thread(patroni_config, service, shell)
                    if local.dcs_kind:
                        self._spaces[node] = KeySpace.of(local)
