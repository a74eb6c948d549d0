"""min_insync refuses acks=all when members are down, and only then."""

from __future__ import annotations

import time
from datetime import timedelta
from pathlib import Path

import pytest
from kafka_requests import ask, connect, errors

from outlast._internal.systems.kafka.wire import record_batch
from raftlog.testing.local_cluster import LocalCluster, wait_for


@pytest.mark.alone
def test_writes_are_refused_only_while_too_few_members_are_up(tmp_path: Path) -> None:
    three = LocalCluster(tmp_path, profile="default", top="min_insync = 3")
    with three.start() as cluster, connect(cluster.leader().kafka) as connection:
        assert not errors(ask(connection, "create_topics", name="t", num_partitions=1, configs=()))

        def produce() -> set[str]:
            asked = {"acks": -1, "timeout": timedelta(minutes=1), "records": record_batch(b"x", 1)}
            return errors(ask(connection, "produce", name="t", transactional_id=None, **asked))

        wait_for("a first write", lambda: not produce())
        cluster.wait_equal()
        end = time.monotonic() + 4  # several quorum checks, each of which clears the members' activity
        while time.monotonic() < end:
            assert produce() == set()
        cluster.followers()[0].kill()
        wait_for("a refusal", lambda: produce() == {"NOT_ENOUGH_REPLICAS"})
