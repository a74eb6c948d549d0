"""Who leads, written down: a node that is not named here never starts as a primary.

The record is made after the old primary has been fenced and before the new one is promoted. So at every moment
at most the node it names can take writes, also when the tool dies in between. A lock keeps two operators apart.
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
    """primary: the only node that may take writes. term: counts its changes. waits_for: one of these standbys
    holds every write that was acknowledged; none are named where writes wait for nobody. revision: counts how
    often it was written, so that the newer of two copies is known."""

    primary: str
    term: int = 1
    waits_for: tuple[str, ...] = ()
    revision: int = field(default=0, compare=False)

    @classmethod
    def of(cls, document: Mapping[str, Any]) -> Record:
        """Return the record that asdict has made a document of. Raises KeyError."""
        return cls(
            document["primary"], document["term"], tuple(document["waits_for"]), document.get("revision", 0)
        )

    @property
    def order(self) -> tuple[int, int]:
        """What is greater in the newer of two copies."""
        return self.term, self.revision


class Leadership:
    """The record of one cluster, with a copy in each of folders."""

    def __init__(self, *folders: Path) -> None:
        self._paths = [folder / FILE for folder in folders]

    def read(self) -> Record:
        """Return the newest copy. Raises HostError when one cannot be read."""
        return max(map(_read, self._paths), key=lambda record: record.order)

    def write(self, record: Record) -> None:
        """Put a record in place of the last one; each copy whole or not at all, and on the disk."""
        last = max((_read(path).revision for path in self._paths if path.exists()), default=0)
        self._put(replace(record, revision=last + 1))

    def adopt(self, record: Record) -> None:
        """Keep somebody else's copy if it is newer than ours. Raises HostError when we have none."""
        if record.order > self.read().order:
            self._put(record)

    def _put(self, record: Record) -> None:
        for path in self._paths:
            own = path.with_suffix(f".{secrets.token_hex(4)}")  # adopt does not wait for the lock
            write_atomic(own, json.dumps(asdict(record)), synced=True)
            own.replace(path)

    @contextlib.asynccontextmanager
    async def held(self) -> AsyncIterator[None]:
        """Be the only one who moves or starts servers for the length of a with block. Raises ClusterError."""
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
