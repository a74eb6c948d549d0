"""Which commands a cluster may use while its members run different versions. No I/O: the simulator runs it too.

A member that skipped a command would come to differ from the others in silence. So, much as with etcd's cluster version
and Kafka's metadata.version:

- A command is proposed only once every member is known to understand it, also those that are down: allows().
- Before a node stores or sends a command, it records for good that its log needs that version: note_entries(). From
  then on it talks to no older peer, and an older program refuses its data folder.
- When all members have been heard at a newer version, the leader says so in the log: due(). That is how a later leader
  knows it while a member is down.

A new command, or a new meaning or layout of an old one, takes a new code, a new Version and a line in SINCE.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping
from enum import IntEnum
from typing import Any, Final

from raftlog.core.types import Entry, EntryKind
from raftlog.errors import VersionError
from raftlog.store.commands import CommandCode


class Version(IntEnum):
    """What a program understands. Each includes those before it."""

    FIRST = 1
    DELETION = 2
    COMPACTION = 3
    TRANSACTIONS = 4
    GUARDED = 5
    """The first that keeps these rules; earlier ones skip what they do not know."""
    RUNS = 6
    FIRST_BATCHES = 7


NEWEST: Final = max(Version)

SINCE: Final[Mapping[int, Version]] = {
    **{code: Version.FIRST for code in CommandCode if code <= CommandCode.GROW_TOPIC},
    CommandCode.DELETE_TOPIC: Version.DELETION,
    CommandCode.CONFIGURE_TOPIC: Version.DELETION,
    CommandCode.DELETE_RECORDS: Version.DELETION,
    CommandCode.EXPIRE_RECORDS: Version.DELETION,
    CommandCode.COMPACT: Version.COMPACTION,
    CommandCode.TRANSACTION: Version.TRANSACTIONS,
    CommandCode.TRANSACTIONAL_APPEND: Version.TRANSACTIONS,
    CommandCode.CREATE_SHARDED_TOPIC: Version.TRANSACTIONS,
    CommandCode.FOLLOW_CATALOG: Version.TRANSACTIONS,
    CommandCode.APPEND_MANY: Version.RUNS,
    CommandCode.UNLESS_FIRST: Version.FIRST_BATCHES,
}
"""The version that brought each command. RAISE_VERSION names its own."""

FLAGS: Final = {
    "deletes": Version.DELETION,
    "compacts": Version.COMPACTION,
    "transacts": Version.TRANSACTIONS,
}
"""What versions before GUARDED say in a HELLO, and look for in one."""


def version_in(hello: Mapping[str, Any]) -> int:
    """Return the version of the node that sent a HELLO. Raises ValueError or TypeError."""
    flagged = max((version for flag, version in FLAGS.items() if hello.get(flag)), default=Version.FIRST)
    return int(hello.get("version", flagged))


def needed_by(command: bytes) -> int:
    """Return the version that a command needs; for one that this program does not know, one beyond its own."""
    if command[0] == CommandCode.RAISE_VERSION:
        return int.from_bytes(command[1:])
    return SINCE.get(command[0], NEWEST + 1)


def too_old(what: str, needed: int, own: int = NEWEST) -> VersionError:
    """Return the error with which a node stops that cannot read something."""
    return VersionError(
        f"{what} requires command version {needed} or later, but this raftlog supports version {own}",
        hint="upgrade raftlog on this node and restart it; nothing was skipped, and its data is intact",
    )


class ClusterVersion:
    """What one node knows of the versions in its cluster.

    node: its id. needed: the version that its log needs, as recorded. record: makes a higher one durable, and cuts off
    the peers that admits() no longer takes. own: the version of this program.
    """

    def __init__(self, node: int, needed: int, record: Callable[[int], None], own: int) -> None:
        self.own, self.needed = own, needed
        self.members: Collection[int] = (node,)
        """Every node that is sent the log; the caller keeps it current."""
        self.heard = {node: own}
        """The version that each node last said it has, since this one started."""
        self._record = record

    def allows(self, version: int) -> bool:
        """Whether the commands of a version may be proposed. One comparison once the cluster has reached it."""
        return version <= self.needed or version <= self._common()

    def _common(self) -> int:
        return min([self.own, *(self.heard.get(node, Version.FIRST) for node in self.members)])

    def refusal(self, version: Version) -> str:
        """Return why the commands of a version may not be proposed, "" when they may."""
        if self.allows(version):
            return ""
        node = min(node for node in self.members if self.heard.get(node, Version.FIRST) < version)
        what = version.name.lower()
        if node in self.heard:
            return f"node {node} runs a version without {what}; upgrade it first"
        return f"node {node} is down, and may run a version without {what}; start it or remove it first"

    def due(self) -> int:
        """Return the version that a leader should raise the cluster to, 0 for none."""
        return self._common() if self.needed < self.own and self.needed < self._common() else 0

    def admits(self, version: int) -> bool:
        """Whether this node may talk to a peer of a version."""
        return version >= self.needed

    def note_entries(self, entries: Iterable[Entry]) -> None:
        """Note entries that are about to be stored or sent. Costs nothing once the cluster is as new as this node."""
        if self.needed < self.own:
            versions = (needed_by(e.data) for e in entries if e.data and e.kind == EntryKind.NORMAL)
            # What is beyond this program may never be committed; if it is, applying it stops the node.
            self.note(min(self.own, max(versions, default=0)), "the log")

    def note(self, version: int, what: str) -> None:
        """Note that something about to be stored needs a version. Raises VersionError, and what record raises."""
        if version > self.own:
            raise too_old(what, version, self.own)
        if version > self.needed:
            self.needed = version
            self._record(version)
