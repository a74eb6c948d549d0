"""Runs a temporary copy of a Compose project, and registers it as an attached cluster so that drills can use it."""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping, Sequence
from glob import escape
from pathlib import Path
from typing import Final

from outlast._internal.assess.attached.health import healthy_primary
from outlast._internal.assess.compose.attaching import attach_copy
from outlast._internal.assess.compose.fix import ProjectFix
from outlast._internal.assess.compose.joining import JoinedCluster, NotJoinedError, wait_until_joined
from outlast._internal.assess.compose.project import ScratchProject
from outlast._internal.assess.compose.running_files import write_versions
from outlast._internal.assess.compose.starts import RepeatedStarts
from outlast._internal.assess.place import PlaceUnusableError
from outlast._internal.base.config import ClusterSpec
from outlast._internal.base.errors import ClusterError, UnavailableError
from outlast._internal.lab.clusters import lookup
from outlast._internal.lab.hosts.docker.project_control import ProjectControl
from outlast._internal.lab.interfaces.wait import wait_for
from outlast._internal.places.as_written.steps.patroni import changed_keys, edit_config_options
from outlast._internal.places.attached.containers.cluster import ScratchCluster

_RECOVERY_S: Final = 30.0
"""How many seconds to wait for a copy to become healthy after a drill. After that, a new copy is started."""


class ProjectCopy:
    """Manages the temporary copy of a Compose project, and attaches the copy as a lab with the copy's name.

    Attributes:
        folder: The lab's directory. Its files may hold passwords, and are removed with the lab.
        programs: The programs that run on each host. It is empty until the first copy has started.
    """

    def __init__(self, project: ScratchProject, progress: Callable[[str], None]) -> None:
        self.project, self._progress = project, progress
        self.folder = lookup.lab_folder(project.name)
        self.starts = RepeatedStarts(progress)
        self._agent = self.folder / "agent"
        self._control = ProjectControl(project.name, self._agent)
        self.programs: Mapping[str, Sequence[str]] = {}

    def cluster(self) -> ScratchCluster:
        cluster = lookup.attach(self.project.name, lookup.LOOK)
        assert isinstance(cluster, ScratchCluster)
        return cluster

    async def start(self, top: Path, files: Mapping[Path, bytes]) -> JoinedCluster:
        """Start a fresh copy in which `files` replace the user's files. Save the containers' files below `top`."""
        await self.project.start(files)
        self._agent.mkdir(exist_ok=True)
        await self._control.start_agent()
        found = await wait_until_joined(self.project.name, self._control, top, self.programs, self._progress)
        if not self.programs:
            await write_versions(self._control, found.members, top)
        self.programs = found.programs
        # Occupy the free IP addresses below each container's address. Docker assigns the lowest free one, so a
        # restarted container then gets the same address again.
        for member in found.members:
            await self._control.take_lower_addresses(member.assigned_addresses)
        return found

    async def attach(self, found: JoinedCluster, spec: ClusterSpec) -> None:
        """Register the copy as an attached lab. Raises ClusterError."""
        try:
            await attach_copy(self.project.name, self._agent, found, spec)
        except NotJoinedError as error:
            raise await error.with_log(self._control) from None

    async def first_primary(self, found: JoinedCluster) -> str:
        """Wait until every node of a fresh copy has joined, and return the primary. Raises ClusterError."""
        try:
            return await healthy_primary(self.cluster(), self._progress)
        except PlaceUnusableError as error:
            ill = {node.name for node in (await self.cluster().view()).nodes if not node.healthy}
            culprit = next((member for member in found.members if member.host in ill), found.members[0])
            raise await NotJoinedError(error.message, culprit).with_log(self._control) from None

    async def recovered_primary(self) -> str | None:
        """Wait for the copy to recover from a drill. Return its primary, or None if it does not recover fully."""
        cluster = self.cluster()
        if await cluster.exited_hosts():
            return None
        try:
            primary = await healthy_primary(cluster, self._progress, _RECOVERY_S)
        except PlaceUnusableError:
            return None
        for host, programs in self.programs.items():
            for program in programs:
                if not await cluster.containers.processes(host, program):
                    return None
        return primary

    async def make_primary(self, node: str) -> str:
        """Switch over to a node unless it is the primary, and return the primary. Raises UnavailableError."""
        cluster = self.cluster()
        try:
            if await cluster.primary() != node:
                await cluster.switchover(node)
            return await healthy_primary(cluster, self._progress)
        except (ClusterError, PlaceUnusableError) as error:
            raise UnavailableError(f"{node} could not be made the primary first: {error.message}") from error

    async def restart(self, spec: ClusterSpec, fix: ProjectFix) -> str:
        """Replace the copy with a new copy that has `fix`, and return its primary.

        Raises ClusterError or UnavailableError.
        """
        top = self.folder / "current"
        found = await self.start(top, fix.files)
        fix.check_copy(top)
        await self.attach(found, spec)
        if fix.edits_live or fix.misses_image:
            options = ["--force", *edit_config_options(fix.dynamic)]
            status, output = await self.cluster().patronictl(found.members[0].host, "edit-config", *options)
            if status:
                raise UnavailableError(f"patronictl edit-config failed: {output}")
        if fix.dynamic:
            await self._require_dynamic(found, fix, self.cluster().model.outage_s)
        return await self.first_primary(found)

    async def _require_dynamic(self, found: JoinedCluster, fix: ProjectFix, timeout_s: float) -> None:
        """Wait until each node's Patroni has saved the new dynamic settings."""

        async def outdated() -> str:
            for node in (member for member in found.members if member.host in found.ports):
                saved = f"{escape(node.programs['postgres'].directory)}/patroni.dynamic.json"
                text = "".join((await self._control.read(node.name, saved)).values())
                values = changed_keys({}, json.loads(text or "{}"))
                if any(values.get(key) != value for key, value in fix.dynamic.items()):
                    return f"{node.host} has other settings"
            return ""

        try:
            await wait_for(outdated, timeout_s, "the fix to take effect")
        except ClusterError as error:
            raise UnavailableError(error.message) from None
