"""The consumer confirms nothing that it has not delivered."""

import struct

import pytest

from outlast._internal.base.config import load_cluster
from outlast._internal.base.errors import UnavailableError
from outlast._internal.postgres.workloads.cdc.consumer import PgoutputDecoder
from outlast._internal.postgres.workloads.cdc.workload import CdcWorkload
from outlast._internal.results.history.changes import RowDelivered

DATA = b"w" + bytes(24)


def keepalive(lsn: int) -> bytes:
    return struct.pack(">cQq?", b"k", lsn, 0, False)


def test_rows_come_with_their_commit_and_keepalives_count_only_between_transactions():
    decoder = PgoutputDecoder()
    insert = struct.pack(">cIcHcI", b"I", 16384, b"N", 1, b"t", 2) + b"42"
    for message in (keepalive(10), DATA + b"B" + bytes(20), DATA + insert, keepalive(99)):
        assert decoder.feed(message) == []
        assert decoder.safe_lsn == 10
    assert decoder.feed(DATA + struct.pack(">cBQQq", b"C", 0, 20, 30, 0)) == [RowDelivered(42, 30)]
    assert decoder.safe_lsn == 30


@pytest.mark.parametrize(
    ("setting", "params", "reason"),
    [
        ("postgresql.parameters.wal_level=replica", {}, "logical decoding"),
        ("version=16", {"failover": 1}, "require PostgreSQL 17"),
        ("version=16", {"subscriber": 1, "offsets": 0}, "its replication origin"),
    ],
)
def test_a_cluster_that_cannot_serve_the_consumer_is_refused(setting, params, reason):
    workload, logical = CdcWorkload(), "postgresql.parameters.wal_level=logical"
    workload.check_cluster(load_cluster("patroni", [logical]), workload.params)
    with pytest.raises(UnavailableError, match=reason):
        workload.check_cluster(load_cluster("patroni", [logical, setting]), {**workload.params, **params})
