"""Uses a Docker Compose project as a lab.

Outlast either attaches to a running project, or starts one with ``up --compose`` and removes it with ``down``.

Before a project is started, the lab directory records the volumes and networks that it already had, so that
``down`` keeps them.
"""

from __future__ import annotations

import asyncio
import shlex
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import Final

from psycopg.conninfo import make_conninfo

from outlast._internal.base.clock import now_ns, seconds_between
from outlast._internal.base.errors import ClusterError, ConfigError
from outlast._internal.base.private_files import write_private
from outlast._internal.base.timeout_scaling import scaled_deadline_ns
from outlast._internal.lab.clusters.lifecycle import BringUp
from outlast._internal.lab.clusters.lookup import is_attached, lab_folder
from outlast._internal.lab.clusters.removal import take_down
from outlast._internal.lab.hosts.attached.lab import AttachedLab
from outlast._internal.lab.hosts.docker import compose
from outlast._internal.lab.interfaces.base import Progress
from outlast._internal.lab.interfaces.credentials import PASSFILE
from outlast._internal.places.attached.attachment import attach
from outlast._internal.places.attached.compose import discover_project, passwords
from outlast._internal.places.attached.guarded import AttachedCluster
from outlast._internal.places.attached.spec import AttachedSpec, as_name

WHOLE_TIMEOUT_S: Final = 120.0
SETTLED_S: Final = 5.0
"""How long the same set of servers must stay healthy before the cluster counts as started.

This wait gives further servers time to appear. Outlast cannot count the servers in advance, because a standby that is
still waiting in its startup script looks like an unrelated container.
"""


async def attach_project(attached: AttachedSpec, allow: Sequence[str]) -> AttachedCluster:
    """Attach a project's cluster, and store its containers' passwords in a passfile in the lab directory.

    Raises what ``attach`` raises.
    """
    folder = lab_folder(attached.name)
    entries = passwords(await asyncio.to_thread(compose.containers, attached.compose))
    if (
        not entries
        or "passfile" in attached.connection
        or (folder.exists() and not is_attached(attached.name))
    ):
        return await attach(attached, allow)
    made = None if folder.exists() else AttachedLab.create(folder, ())
    try:
        write_private(folder / PASSFILE, entries)
        own = {"passfile": str(folder / PASSFILE)}
        monitor = attached.monitor and make_conninfo(attached.monitor, **own)
        return await attach(
            replace(attached, connection={**attached.connection, **own}, monitor=monitor), allow
        )
    except BaseException:
        if made is not None:
            await made.destroy()
        raise


async def bring_up_project(file: Path, name: str | None, progress: Progress) -> BringUp:
    """Start a Compose file's project, wait for its cluster and attach it. A failed start removes the project.

    Raises:
        ConfigError: Compose reported an error, or the project or the lab already exists.
        ClusterError: The cluster did not start.
    """
    project = compose.project_of(file)
    before = compose.resources(project)
    if any(resource.startswith("container ") for resource in before):
        raise ConfigError(
            f"the Compose project {project} already has containers",
            hint=f"to use the running project, run outlast attach --compose {project}",
        )
    folder = lab_folder(name or as_name(project))
    if folder.exists():
        raise ConfigError(f"lab {folder.name} already exists", hint="choose another --name")
    AttachedLab.create(folder, ())
    try:
        compose.record_start(folder, project, before)
        start = now_ns()
        progress(f"starting the Compose project {project}")
        compose.start(file, project)
        return await _settled(file, project, folder.name, start, progress)
    except BaseException:
        await asyncio.shield(take_down(folder.name))
        raise


async def _settled(file: Path, project: str, name: str, start: int, progress: Progress) -> BringUp:
    deadline = scaled_deadline_ns(WHOLE_TIMEOUT_S)
    writable = whole = settled = 0
    last: object = None
    while True:
        try:
            cluster = await attach_project(await discover_project(project, name, whole=True), ())
            view = await cluster.view()
            writable = writable or (now_ns() if view.primary else 0)
            if not view.ready:
                raise ClusterError(view.missing)
            if last != cluster.attached.nodes:
                last, whole, settled = cluster.attached.nodes, now_ns(), scaled_deadline_ns(SETTLED_S)
            if now_ns() > min(settled, deadline):
                return BringUp(cluster, seconds_between(start, writable), seconds_between(start, whole))
        except ClusterError as error:
            if now_ns() > deadline:
                up = shlex.join([*compose.program(), "-p", project, "-f", str(file), "up", "--detach"])
                raise ClusterError(
                    f"the cluster did not start, so the project was removed: {error.message}",
                    hint=f"start it with {up}, then run outlast attach --compose {project}",
                ) from error
            if last != error.message:
                last = error.message
                progress(f"waiting: {error.message}")
        await asyncio.sleep(1)
