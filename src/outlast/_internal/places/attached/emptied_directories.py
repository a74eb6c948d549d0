"""Refuses faults while a directory that the manager empties holds something.

Only pg_autoctl has such a directory. Every node is checked, because a fault on one can lead to the rebuild of
another. Unlike ``host_facts``, this also works in containers, and on machines with several nodes.
"""

from __future__ import annotations

import asyncio
import logging
from dataclasses import dataclass, field
from functools import cache
from typing import Final

from outlast._internal.base.config.importers.base import Source
from outlast._internal.base.errors import ClusterError, HostError, UnavailableError
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.deployment.backup_directory import BACKUP_DIRECTORY, CHECK_FIRST
from outlast._internal.deployment.facts.backup_content import list_backup_directories
from outlast._internal.deployment.facts.checks import backup_problems
from outlast._internal.deployment.facts.model import unobserved_line
from outlast._internal.deployment.facts.problem import FactProblem
from outlast._internal.deployment.formats.pg_autoctl import read_autoctl_config
from outlast._internal.deployment.remote import ask
from outlast._internal.lab.clusters.diagnosis import CheckState, Diagnosis
from outlast._internal.lab.hosts.attached.transport import MachineAccess
from outlast._internal.places.attached.backup_by_sql import list_backup_directory
from outlast._internal.places.attached.cluster import AttachedServers
from outlast._internal.places.attached.managers import NO_MANAGER
from outlast._internal.places.attached.spec import SIDE_EFFECTS

_LOG: Final = logging.getLogger("outlast.plugins.attached")
_TIMEOUT_S: Final = 20.0
_SUBJECT: Final = "pg_autoctl's backup_directory"
_GIVE_ACCESS: Final = "check the via and sudo settings in the cluster file"
_CHECK_YOURSELF: Final = (
    f"on each of these nodes, run `pg_autoctl config get {BACKUP_DIRECTORY} --pgdata PGDATA`, and move any files out "
    f"of that directory. Then add --allow {SIDE_EFFECTS} to outlast attach. Or let Outlast check it: give each node "
    "a working via in the cluster file, or connect as a superuser"
)
_CONFIGS: Final = r"""
configs_in() {
  find -L "$1/pg_autoctl" -name pg_autoctl.cfg | while IFS= read -r file; do
    record config "$file"; grep -E '^[[:space:]]*(\[|backup_directory)' "$file"
  done
}
home_of() { getent passwd "$1" | cut -d: -f6; }
variable() { tr '\000' '\n' < "$process/environ" | sed -n "s/^$1=//p" | grep .; }
for file in $(grep -lx pg_autoctl /proc/[0-9]*/comm); do
  process=${file%/comm}
  [ "$(readlink "$process/ns/pid")" = "$(readlink /proc/self/ns/pid)" ] || continue
  record running ''
  home=$(variable HOME || home_of "$(stat -c %u "$process")")
  configs_in "$(variable XDG_CONFIG_HOME || echo "$home/.config")"
done
configs_in "$(home_of postgres)/.config"  # pg_autoctl may be stopped
"""


@dataclass(slots=True)
class EmptiedDirectories:
    """The directories that a manager empties on the nodes' machines.

    Attributes:
        content: For each node, the first names in each such directory of its machine.
        unreadable: For each node whose machine answered but could not be checked, the reasons.
        unreached: For each node that neither a shell nor SQL could check, the reasons.
    """

    content: dict[str, dict[str, list[str]]] = field(default_factory=dict)
    unreadable: dict[str, list[str]] = field(default_factory=dict)
    unreached: dict[str, list[str]] = field(default_factory=dict)

    def problems(self) -> list[FactProblem]:
        """Return a problem for each directory that is not empty."""
        problems: list[FactProblem] = []
        for node, content in sorted(self.content.items()):
            problems += backup_problems(node, content)
        return problems

    def gaps(self) -> list[Diagnosis]:
        """Return the lines of ``outlast doctor`` about the nodes that were not checked."""
        kinds = (
            (CheckState.UNSEEN, self.unreadable, _GIVE_ACCESS),
            (CheckState.NOTE, self.unreached, _CHECK_YOURSELF),
        )
        return [
            Diagnosis("backup_directory", state, f"not checked: {unobserved_line(reasons)}", advice)
            for state, reasons, advice in kinds
            if reasons
        ]


class WouldEraseError(UnavailableError):
    """A fault or a switchover could make the manager erase the user's files. It was not started."""

    def __init__(self, message: str, hint: str) -> None:
        super().__init__(message, hint=hint)
        self.is_skippable = False  # or else a suite would skip every drill, and pass


async def refuse_erasing(cluster: AttachedServers) -> None:
    """Raise WouldEraseError unless the directories are empty. A node that cannot be checked needs consent.

    Nothing is checked during a fault, because a machine may then hang. The check before that fault stands. It also
    stands for a node that has not come back yet.
    """
    if cluster.machines.broken:
        return
    found = await survey_directories(cluster)
    if problems := found.problems():
        cluster.empty_backup_nodes.clear()
        summaries = "; ".join(problem.text("summary") for problem in problems)
        message = f"a fault or a switchover could erase your files: {summaries}"
        raise WouldEraseError(message, f"{problems[0].text('consequence')} {problems[0].text('correction')}")
    if found.unreadable:
        reasons = unobserved_line(found.unreadable)
        raise WouldEraseError(f"cannot check {_SUBJECT}, which a fault could erase: {reasons}", _GIVE_ACCESS)
    cluster.empty_backup_nodes.update(found.content)
    if found.unreached.keys() <= cluster.empty_backup_nodes:
        return
    reasons = unobserved_line(found.unreached)
    if not cluster.attached.allows(SIDE_EFFECTS) and not cluster.is_scratch_copy:
        message = f"cannot check {_SUBJECT}, which a fault or a switchover could erase: {reasons}"
        raise WouldEraseError(message, _CHECK_YOURSELF)
    _warn_once(cluster.attached.name, reasons)


@cache
def _warn_once(name: str, reasons: str) -> None:
    _LOG.warning("warning: %s was not checked in %s: %s. %s", _SUBJECT, name, reasons, CHECK_FIRST)


async def survey_directories(cluster: AttachedServers) -> EmptiedDirectories:
    """List the directories, without changing anything. pg_autoctl may run although the file names no manager."""
    attached = cluster.attached
    found = EmptiedDirectories()
    is_expected = attached.manager_program == "pg_autoctl"
    if attached.platform or not (is_expected or attached.manager_name == NO_MANAGER):
        return found

    async def inspect(node: str) -> None:
        if node not in cluster.machines.access:
            found.unreached[node] = ["the cluster file has no via"]
            return
        try:
            async with asyncio.timeout(scaled(_TIMEOUT_S)):
                await _inspect(cluster.machines.access[node], node, found, is_expected=is_expected)
        except HostError as error:
            found.unreached[node] = [error.message]
        except TimeoutError:
            found.unreached[node] = ["the machine did not answer in time"]

    await asyncio.gather(*(inspect(node.name) for node in attached.nodes))
    if not is_expected and not found.content:
        found.unreached.clear()
    await asyncio.gather(*(_inspect_by_sql(cluster, node, found) for node in found.unreached))
    return found


async def _inspect_by_sql(cluster: AttachedServers, node: str, found: EmptiedDirectories) -> None:
    try:
        found.content[node] = await list_backup_directory(cluster, node)
    except ClusterError as error:
        found.unreached[node].append(error.message)
    else:
        del found.unreached[node]


async def _inspect(access: MachineAccess, node: str, found: EmptiedDirectories, *, is_expected: bool) -> None:
    records = await ask(access, _CONFIGS)
    if not is_expected and not records["running"]:
        return
    configs = [read_autoctl_config(Source(path, text)) for path, text in records["config"].items()]
    directories = sorted({config[BACKUP_DIRECTORY].text for config in configs} - {""})
    if not directories:
        if is_expected:
            found.unreadable[node] = ["no readable pg_autoctl.cfg names it"]
        return
    found.content[node] = await list_backup_directories(access, directories)
    for directory in directories:
        if directory not in found.content[node]:
            found.unreadable.setdefault(node, []).append(f"{directory} cannot be listed")
