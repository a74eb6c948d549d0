"""A write-ahead journal of a lab's open (not yet healed) injections, kept in the lab's directory.

Each injection is recorded before it is performed. Another process can therefore heal the faults that are still
active after Outlast was killed or ``outlast inject`` exited. Each injection has its own file, which is written
atomically. The journal is deleted with the lab, at which point nothing remains to be healed.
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

from outlast._internal.base.clock import now_ns
from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import FaultError, HostError, OutlastError
from outlast._internal.base.files import write_atomic
from outlast._internal.base.timeout_scaling import scaled_deadline_ns
from outlast._internal.drill.faults.base import Fault, Injection, Mechanism
from outlast._internal.drill.faults.registry import fault
from outlast._internal.lab.hosts.base import Lab
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.interfaces.operator_log import restrictions_in
from outlast._internal.lab.interfaces.safety import adapted
from outlast._internal.lab.interfaces.sealed_hosts import HasSealedHosts

FOLDER: Final = "injections"
SERVER_TIMEOUT_S: Final = 60.0
"""How long healing waits for an unavailable server that it needs, in seconds."""
RETRY_S: Final = 0.5


class TargetError(HostError):
    """A fault's target server refused a request or did not respond. This is not a bug in Outlast.

    Attributes:
        is_away: Whether the server is down, starting, shutting down or unresponsive, so that the request may
            succeed later.
    """

    exit_code = FaultError.exit_code
    is_away = False


class NotHealedError(HostError):
    """A fault could not be healed. Its journal entry is kept."""


@dataclass(frozen=True, slots=True)
class Entry:
    """An open injection and its journal file."""

    path: Path
    injection: Injection

    def write(self) -> None:
        """Write the journal file atomically."""
        write_atomic(self.path, json.dumps(self.injection.to_document()))

    def remove(self) -> None:
        """Delete the journal file. Call this once the injection is healed."""
        self.path.unlink(missing_ok=True)


def note(lab: Lab, injection: Injection) -> Entry:
    """Add an injection to the lab's journal. The file names sort chronologically."""
    folder = lab.folder / FOLDER
    folder.mkdir(exist_ok=True, mode=0o700)
    entry = Entry(folder / f"{now_ns():020d}-{injection.fault}.json", injection)
    entry.write()
    return entry


def entries(lab: Lab) -> tuple[Entry, ...]:
    """Return a lab's open injections, newest first. Raises HostError if an entry cannot be read."""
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
    """Prepare a fault, record it in the journal, and inject it.

    If ``act`` raises OutlastError or OSError, or is cancelled, the fault is healed and the original error is
    raised. If that healing fails, NotHealedError is raised instead. The journal entry is kept if the healing
    fails or is itself cancelled.

    Args:
        begins: Called with the journal entry just before the fault's ``act``.
    """
    kind = adapted(kind, cluster)
    if isinstance(cluster, HasSealedHosts):
        await cluster.note_running_services(targets)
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
    """Heal an injection, skipping any target that has been removed from the lab since.

    Some faults are healed by running SQL on the target. That is impossible if another fault has ``heal: never`` and
    keeps the target's server down. Such a target gets its own new journal entry, so that the target can be healed
    after the run. Other errors from the fault are propagated.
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
    """Return whether healing failed only because the server is down, starting, shutting down or unresponsive."""
    return isinstance(error, TargetError) and error.is_away


async def heal_all(cluster: Cluster, spared: Collection[Path] = ()) -> tuple[list[Injection], list[str]]:
    """Heal all of a lab's open injections, newest first.

    An injection whose server is unavailable is retried for up to ``SERVER_TIMEOUT_S``.

    Args:
        spared: The paths of journal entries to leave open.

    Returns:
        The healed injections, and a message for each injection that could not be healed. Unhealed injections
            stay in the journal.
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
            # Retry this entry last, because healing another fault may bring the server back.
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
