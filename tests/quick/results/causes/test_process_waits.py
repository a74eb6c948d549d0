"""What PostgreSQL's processes wait for is read from their titles."""

from __future__ import annotations

import pytest

from outlast._internal.lab.hosts.base import ProcessInfo
from outlast._internal.postgres.servers.process_watch import waits

LOGICAL = "walsender postgres appdb 172.28.0.15(42346) START_REPLICATION"
PHYSICAL = "walsender replicator 172.28.0.12(50112) streaming 0/1B1E910"
ARCHIVER = "archiver archiving 000000010000000000000001"
COMMIT = "app appdb 172.28.0.15(40002) INSERT waiting for 0/1B1E9A0"
REPLAY = "startup recovering 000000010000000000000001 waiting"


@pytest.mark.parametrize(
    ("titles", "waiting"),
    [
        (["checkpointer", "background writer", LOGICAL, PHYSICAL, ARCHIVER], {}),
        (["checkpointer", LOGICAL, PHYSICAL, ARCHIVER], {LOGICAL: "the shutdown waits for"}),
        ([PHYSICAL], {PHYSICAL: "the shutdown waits for"}),
        ([ARCHIVER], {ARCHIVER: "the shutdown waits for"}),
        (["background writer", COMMIT], {COMMIT: "a commit waits for a synchronous standby"}),
        ([REPLAY], {REPLAY: "replay waits for a query"}),
        (["startup waiting for 000000010000000000000002"], {}),
    ],
)
def test_only_processes_that_hold_something_up_are_named(titles: list[str], waiting: dict[str, str]) -> None:
    processes = [
        ProcessInfo(pid, 1, "postgres", "S", f"postgres: main: {title}") for pid, title in enumerate(titles)
    ]
    assert list(waits(processes).values()) == [
        f"{what}: postgres: main: {title}" for title, what in waiting.items()
    ]
