"""Faults work without the functions that PostgreSQL 14 added."""

import random
import re
from unittest.mock import AsyncMock, MagicMock

import psycopg
import pytest

from outlast._internal.drill.faults.base import Injection
from outlast._internal.lab.hosts.base import ProcessInfo
from outlast._internal.lab.interfaces.base import HasServers
from outlast._internal.postgres.faults import long_transaction, replay_pause, slot_drop
from outlast._internal.postgres.faults.archiver_pause import ArchiverPause

NEWER_FUNCTIONS = re.compile(rb"pg_get_wal_replay_pause_state|pg_terminate_backend\(\w+,")


@pytest.fixture
def cluster():
    async def execute(query, _values):
        if NEWER_FUNCTIONS.search(query):
            raise psycopg.errors.UndefinedFunction("the function does not exist")
        return MagicMock(fetchall=AsyncMock(return_value=[("not paused",)] if b"paused" in query else []))

    return MagicMock(HasServers, connect=AsyncMock(return_value=AsyncMock(execute=execute)))


async def test_a_long_transaction_can_be_ended(cluster):
    injection = Injection("long_transaction", ("db1",), {}, {"application": "fault"})
    await long_transaction.LongTransaction().heal(cluster, injection)


async def test_a_slot_can_be_dropped(cluster, monkeypatch):
    monkeypatch.setattr(slot_drop, "_slot", lambda *_: ("db2", 7))
    await slot_drop.SlotDrop().act(cluster, Injection("slot_drop", ("db1",), {}, {}))


async def test_the_state_of_replay_can_be_read(cluster, monkeypatch):
    monkeypatch.setattr(replay_pause, "_replay", AsyncMock(return_value=("0/0", 7)))
    injection = await replay_pause.ReplayPause().prepare(cluster, ("db2",), {}, random.Random(0))
    assert injection.details["startup"] == {"db2": [7]}


@pytest.mark.parametrize(
    "title", ["postgres: archiver ", "postgres: main: archiver last was 00000002.history"]
)
async def test_the_archiver_is_found_by_its_title(cluster, title):
    session = ProcessInfo(8, 2, "postgres", "S", "postgres: archiver shop [local] idle")
    processes = AsyncMock(return_value=[ProcessInfo(7, 2, "postgres", "S", title), session])
    cluster.lab = MagicMock(hosts={"db1": MagicMock(processes=processes)})
    injection = await ArchiverPause().prepare(cluster, ("db1",), {}, random.Random(0))
    assert injection.details["pids"] == {"db1": [7]}
