"""Which injections are open in a lab, written into its folder before they are made.

So another process can heal what a tool that was killed, or ``outlast inject``, has left. One file an injection,
replaced as a whole. The lab's folder goes with the lab, and with it all that could need healing.
"""

from __future__ import annotations

import asyncio
import json
import random
from collections import deque
from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Final

from outlast.clock import now_ns
from outlast.errors import FaultError, HostError, OutlastError
from outlast.faults.base import Fault, Injection, Mechanism
from outlast.faults.registry import fault
from outlast.files import write_atomic
from outlast.history.history import JSON
from outlast.hosts.base import Lab
from outlast.pace import scaled_deadline_ns
from outlast.systems._sealed_hosts import HasSealedHosts
from outlast.systems.base import Cluster
from outlast.systems.operator_log import restrictions_in
from outlast.systems.safety import adapted

FOLDER: Final = "injections"
SERVER_TIMEOUT_S: Final = 60.0
"""How long a healing waits for the server that it needs."""
RETRY_S: Final = 0.5


class TargetError(HostError):
    """The server that a fault acts through refused a request or did not answer. That is not an error of Outlast's.

    Attributes:
        is_away: The server is down, starting, shutting down or silent, so the request may succeed later.
    """

    exit_code = FaultError.exit_code
    is_away = False


class NotHealedError(HostError):
    """A fault could not be healed. Its entry stays."""


@dataclass(frozen=True, slots=True)
class Entry:
    """One open injection and the file that says so."""

    path: Path
    injection: Injection

    def write(self) -> None:
        """Write it down, all or nothing."""
        write_atomic(self.path, json.dumps(self.injection.to_document()))

    def remove(self) -> None:
        """Forget it: it is healed."""
        self.path.unlink(missing_ok=True)


def note(lab: Lab, injection: Injection) -> Entry:
    """Write an injection into the lab's folder. Names sort in the order of time."""
    folder = lab.folder / FOLDER
    folder.mkdir(exist_ok=True, mode=0o700)
    entry = Entry(folder / f"{now_ns():020d}-{injection.fault}.json", injection)
    entry.write()
    return entry


def entries(lab: Lab) -> tuple[Entry, ...]:
    """Return all open injections of a lab, the newest first. Raises HostError for one that can't be read."""
    entries_read = []
    for path in sorted((lab.folder / FOLDER).glob("*.json"), reverse=True):
        try:
            entries_read.append(Entry(path, Injection.from_document(json.loads(path.read_text()))))
        except (OSError, ValueError, KeyError, TypeError) as error:
            raise HostError(f"cannot read the fault record {path}: {error}") from error
    return tuple(entries_read)


async def inject(
    kind: Fault,
    cluster: Cluster,
    targets: tuple[str, ...],
    params: Mapping[str, JSON],
    rng: random.Random,
    begins: Callable[[Entry], None] = lambda _entry: None,
) -> Entry:
    """Inject a fault, written down before it is made. begins: called just before the fault acts.

    One that fails half-way, or is cancelled, is healed at once. Its entry stays when that fails too, which
    NotHealedError says, or is cancelled as well. Otherwise raises what the fault raises.
    """
    kind = adapted(kind, cluster)
    entry = note(cluster.lab, await kind.prepare(cluster, targets, params, rng))
    begins(entry)
    try:
        await kind.act(cluster, entry.injection)
    except (OutlastError, OSError, asyncio.CancelledError) as error:
        try:
            await _undo(kind, cluster, entry.injection)
        except (OutlastError, OSError) as worse:
            failure = NotHealedError(
                f"{error}; healing the fault also failed: {worse}", hint="run `outlast heal` to try again"
            )
            if isinstance(worse, TargetError):
                failure.exit_code = worse.exit_code
            raise failure from error
        entry.remove()
        raise
    return entry


async def heal(kind: Fault, cluster: Cluster, injection: Injection) -> None:
    """Heal an injection on those of its targets that there still are: a node may have been removed since.

    A server that ``heal: never`` keeps down cannot be sent SQL. Its part becomes a new entry, for after the run.
    Raises what the fault raises.
    """
    left = tuple(target for target in injection.targets if target in cluster.lab.hosts)
    stopped = restrictions_in(cluster.lab.folder).stopped if kind.mechanism is Mechanism.SQL else []
    kind = adapted(kind, cluster)
    await _undo(
        kind, cluster, replace(injection, targets=tuple(name for name in left if name not in stopped))
    )
    for part in (replace(injection, targets=(name,)) for name in left if name in stopped):
        try:
            await kind.heal(cluster, part)
        except OutlastError as error:
            if not is_server_away(error):
                raise
            note(cluster.lab, part)


async def _undo(kind: Fault, cluster: Cluster, injection: Injection) -> None:
    if isinstance(cluster, HasSealedHosts):
        await cluster.before_healing(injection.fault, injection.targets, injection.params)
    await kind.heal(cluster, injection)


def is_server_away(error: Exception) -> bool:
    """Whether a healing failed only because its server is down, starting, shutting down or not answering."""
    return isinstance(error, TargetError) and error.is_away


async def heal_all(cluster: Cluster, spared: Collection[Path] = ()) -> tuple[list[Injection], list[str]]:
    """Heal every open injection of a lab, the newest first; one that needs a server waits until that is back.

    Returns what was healed and, in words, what could not be; those entries stay. spared: entries to leave open.
    """
    healed: list[Injection] = []
    failed: list[str] = []
    queue = deque(entry for entry in entries(cluster.lab) if entry.path not in spared)
    deadlines: dict[Path, int] = {}
    while queue:
        entry = queue.popleft()
        try:
            await heal(fault(entry.injection.fault), cluster, entry.injection)
        except (OutlastError, OSError, TimeoutError) as error:
            # Healing another fault may bring the server back.
            if is_server_away(error) and now_ns() < deadlines.setdefault(
                entry.path, scaled_deadline_ns(SERVER_TIMEOUT_S)
            ):
                queue.append(entry)
                await asyncio.sleep(RETRY_S)
                continue
            failed.append(f"{entry.injection.fault} on {', '.join(entry.injection.targets)}: {error}")
            continue
        entry.remove()
        healed.append(entry.injection)
    return healed, failed
