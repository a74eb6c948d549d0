"""A read-only session is blamed on a standby only if the server is in recovery."""

from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest

from outlast._internal.postgres.hops import probes, walk
from outlast._internal.postgres.hops.layout import Hop, HopLayout, HopTarget

WRITABLE, READ_ONLY, STANDBY = "off|f", "on|f", "on|t"
LAYOUT = HopLayout(
    "host=10.0.0.1 port=5000",
    [
        Hop("db1", "haproxy", 5000, (HopTarget("10.0.0.2", 6432),)),
        Hop("db2", "pgbouncer", 6432, (HopTarget("127.0.0.1", 5432),)),
        Hop("db2", "postgres", 5432),
    ],
    {"10.0.0.1": "db1", "10.0.0.2": "db2"},
)


def host_answering(answer):
    return SimpleNamespace(run=AsyncMock(return_value=SimpleNamespace(code=0, stdout=f"{answer}\n")))


@pytest.mark.parametrize(
    ("answers", "is_split", "blamed"),
    [
        ((STANDBY, WRITABLE, WRITABLE), False, "db1 haproxy reaches-standby"),
        ((READ_ONLY, READ_ONLY, WRITABLE), False, "db2 pgbouncer read-only"),
        ((READ_ONLY, READ_ONLY, READ_ONLY), False, "db2 postgres read-only"),
        ((READ_ONLY, WRITABLE, WRITABLE), True, "db1 haproxy fails"),
    ],
)
async def test_the_last_hop_with_a_read_only_session_is_blamed(monkeypatch, answers, is_split, blamed):
    monkeypatch.setattr(probes, "lab_build", lambda _lab: SimpleNamespace(program=str))
    monkeypatch.setattr(walk, "process_ids", AsyncMock(return_value=[1]))
    hosts = dict(zip((walk.CLIENT_HOST, "db1", "db2"), map(host_answering, answers), strict=True))
    cluster = SimpleNamespace(
        lab=SimpleNamespace(hosts=hosts),
        spec=SimpleNamespace(user="app", nodes=["db1", "db2"]),
        credentials=SimpleNamespace(password=str),
    )
    addresses = {"db1": {"10.0.0.1"}, "db2": {"10.0.0.2"}}
    hop = await walk._HopWalk(cluster, LAYOUT, "db2", addresses, is_split).failing_hop()
    assert f"{hop.host} {hop.program} {hop.problem}" == blamed
    assert ("standby" in hop.sentence) == (STANDBY in answers)
