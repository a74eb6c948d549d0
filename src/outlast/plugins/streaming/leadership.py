"""The durable record of which node is the primary. Only the node that it names is started as a primary.

The record is written after the old primary is fenced and before the new one is promoted. Therefore only the
recorded node can accept writes, even if Outlast dies between the steps. A lock serializes the operators.
"""

from __future__ import annotations

import contextlib
import json
import secrets
from collections.abc import AsyncIterator, Mapping
from dataclasses import asdict, dataclass, field, replace
from pathlib import Path
from typing import Any, Final

from outlast.errors import HostError
from outlast.files import exclusive_lock, write_atomic

FILE: Final = "leadership.json"
LOCK_TIMEOUT_S: Final = 120.0


@dataclass(frozen=True, slots=True)
class Record:
    """The current primary and its synchronous standbys.

    Attributes:
        primary: The only node that may accept writes.
        term: Increases with each change of primary.
        waits_for: The synchronous standbys. At least one of them has every acknowledged write. It is empty if
            commits wait for no standby.
        revision: Increases with each write of the record, and identifies the newer of two copies.
    """

    primary: str
    term: int = 1
    waits_for: tuple[str, ...] = ()
    revision: int = field(default=0, compare=False)

    @classmethod
    def of(cls, document: Mapping[str, Any]) -> Record:
        """Build a record from the output of ``asdict``. Raises KeyError if a field is missing."""
        return cls(
            document["primary"], document["term"], tuple(document["waits_for"]), document.get("revision", 0)
        )

    @property
    def order(self) -> tuple[int, int]:
        """A sort key that is greater for the newer of two copies."""
        return self.term, self.revision


class Leadership:
    """Stores the record of one cluster, with a copy in each of the given directories."""

    def __init__(self, *folders: Path) -> None:
        self._paths = [folder / FILE for folder in folders]

    def read(self) -> Record:
        """Return the newest copy. Raises HostError when one cannot be read."""
        return max(map(_read, self._paths), key=lambda record: record.order)

    def write(self, record: Record) -> None:
        """Replace the record and increase its revision. Each copy is written atomically and synced to disk."""
        last = max((_read(path).revision for path in self._paths if path.exists()), default=0)
        self._put(replace(record, revision=last + 1))

    def adopt(self, record: Record) -> None:
        """Store a copy from elsewhere if it is newer than the local one. Raises HostError if there is no local one."""
        if record.order > self.read().order:
            self._put(record)

    def _put(self, record: Record) -> None:
        for path in self._paths:
            own = path.with_suffix(f".{secrets.token_hex(4)}")  # unique, because adopt does not take the lock
            write_atomic(own, json.dumps(asdict(record)), synced=True)
            own.replace(path)

    @contextlib.asynccontextmanager
    async def held(self) -> AsyncIterator[None]:
        """Hold the exclusive lock for starting servers and changing their roles. Raises ClusterError on a timeout."""
        taken = f"another operation has held the cluster lock for {LOCK_TIMEOUT_S:g} s"
        async with contextlib.AsyncExitStack() as locks:
            for path in self._paths:
                await locks.enter_async_context(
                    exclusive_lock(path.with_suffix(".lock"), LOCK_TIMEOUT_S, taken)
                )
            yield


def _read(path: Path) -> Record:
    try:
        return Record.of(json.loads(path.read_text()))
    except (OSError, ValueError, KeyError) as error:
        raise HostError(f"cannot read the current primary from {path}: {error}") from error
