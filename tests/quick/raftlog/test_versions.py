"""What a cluster of mixed versions may propose, and what a node does with a log that is newer than itself."""

from __future__ import annotations

from pathlib import Path

import pytest

from raftlog.core.types import Entry, EntryKind
from raftlog.errors import VersionError
from raftlog.store import commands
from raftlog.store.commands import CommandCode
from raftlog.store.state_machine import StateMachine
from raftlog.store.versions import NEWEST, SINCE, ClusterVersion, Version, version_in


def of_three(recorded: list[int]) -> ClusterVersion:
    version = ClusterVersion(1, Version.FIRST, recorded.append, NEWEST)
    version.members = (1, 2, 3)
    return version


def test_every_command_has_a_version() -> None:
    assert set(SINCE) == set(CommandCode) - {CommandCode.RAISE_VERSION}


def test_versions_without_a_number_are_inferred_from_their_flags() -> None:
    assert version_in({}) == Version.FIRST
    assert version_in({"deletes": True, "compacts": True}) == Version.COMPACTION
    assert version_in({"transacts": True, "version": 9}) == 9


def test_a_new_command_waits_until_every_members_version_is_known_to_support_it() -> None:
    version = of_three([])
    version.heard[2] = NEWEST
    assert "node 3 is down" in version.refusal(Version.DELETION)
    assert not version.due()
    version.heard[3] = Version.COMPACTION
    assert version.allows(Version.COMPACTION)
    assert "node 3 runs a version without transactions" in version.refusal(Version.TRANSACTIONS)
    version.members = (1, 2)
    assert version.due() == NEWEST


def test_the_logs_command_version_is_recorded_once_and_excludes_older_peers() -> None:
    recorded: list[int] = []
    version = of_three(recorded)
    version.note_entries([Entry(1, 1), Entry(1, 2, bytes((CommandCode.COMPACT,)), EntryKind.CONFIG)])
    assert version.admits(Version.FIRST)
    for command in (commands.delete_topic(b"t"), commands.expire_records(0), commands.raise_version(NEWEST)):
        version.note_entries([Entry(1, 3, command)])
    assert recorded == [Version.DELETION, NEWEST]
    assert version.allows(NEWEST)
    assert not version.admits(NEWEST - 1)
    with pytest.raises(VersionError, match=f"a snapshot requires command version {NEWEST + 1}"):
        version.note(NEWEST + 1, "a snapshot")


@pytest.mark.parametrize("command", [b"\xf0 whatever", commands.raise_version(NEWEST + 1)])
def test_a_command_of_a_newer_version_is_never_skipped(tmp_path: Path, command: bytes) -> None:
    with pytest.raises(VersionError, match=f"entry 7 .* requires command version {NEWEST + 1} or later"):
        StateMachine(tmp_path).apply(Entry(1, 7, command))
