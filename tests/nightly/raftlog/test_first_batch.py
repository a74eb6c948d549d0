"""A producer's batches stay in order, both its first ones on a new partition and later ones."""

from __future__ import annotations

from datetime import timedelta
from pathlib import Path

import hostile_clients
import pytest
from kafka_requests import ask, connect, errors, found, receive, request
from message_log import Writer, make_topic

from outlast._internal.systems.kafka.wire import batch_of, record_batch
from raftlog.store.versions import NEWEST
from raftlog.testing.local_cluster import LocalCluster, wait_for


@pytest.mark.slow
@pytest.mark.parametrize("name", [None, "transactor"])
def test_a_batch_that_overtakes_a_refused_first_one_is_refused_too(tmp_path: Path, name: str | None) -> None:
    minute = timedelta(minutes=1)
    with LocalCluster(tmp_path, 1).start() as cluster, connect(cluster.leader().kafka) as connection:
        wait_for("the version", lambda: cluster.leader().status()["cluster_version"] == NEWEST)
        given = ask(connection, "init_producer_id", transactional_id=name, transaction_timeout=minute)

        def produce(sequence: int, producer: int = given.producer_id, name: str | None = name) -> object:
            batch = batch_of([b"x"], 1, (producer, 0, sequence), transactional=bool(name))
            asked = {"transactional_id": name, "acks": -1, "timeout": minute, "records": batch}
            answer = ask(connection, "produce", name="t", **asked)
            return errors(answer) or found(answer, "base_offset")

        assert produce(0) == {"UNKNOWN_TOPIC_OR_PARTITION"}
        assert not errors(ask(connection, "create_topics", name="t", num_partitions=1, configs=()))
        if name:
            who = {"v3_and_below_transactional_id": name, "v3_and_below_producer_id": given.producer_id}
            who["v3_and_below_producer_epoch"] = 0
            assert not errors(ask(connection, "add_partitions_to_txn", **who, name="t", partitions=(0,)))
        assert produce(1) == {"OUT_OF_ORDER_SEQUENCE_NUMBER"}
        assert (produce(0), produce(1)) == ([0], [1])
        assert produce(40, 7, None) == [2], "a producer that may have been forgotten goes on"


@pytest.mark.slow
def test_pipelined_batches_may_follow_a_first_one_that_is_not_applied_yet(tmp_path: Path) -> None:
    with LocalCluster(tmp_path, 1).start() as cluster, connect(cluster.leader().kafka) as connection:
        wait_for("the version", lambda: cluster.leader().status()["cluster_version"] == NEWEST)
        assert not errors(ask(connection, "create_topics", name="t", num_partitions=1, configs=()))
        asked = {"name": "t", "transactional_id": None, "acks": -1, "timeout": timedelta(minutes=1)}
        batches = [batch_of([b"x"], 1, (7, 0, sequence), transactional=False) for sequence in range(3)]
        connection.sendall(b"".join(request("produce", **asked, records=batch) for batch in batches))
        wait_for("all three", lambda: cluster.leader().status()["partitions"][0]["end_offset"] == 3)


@pytest.mark.slow
def test_librdkafka_continues_its_sequence_in_a_recreated_topic(tmp_path: Path) -> None:
    with LocalCluster(tmp_path, 1).start() as cluster, connect(cluster.leader().kafka) as connection:
        make_topic(cluster)
        writer = Writer(cluster, idempotent=True)
        writer.write(1)
        assert not errors(ask(connection, "delete_topics", topic_names=("t",)))
        assert not errors(ask(connection, "create_topics", name="t", num_partitions=1, configs=())) - {
            "TOPIC_ALREADY_EXISTS"  # the producer's Metadata may have made it
        }
        writer.write(1)
        assert len(writer.acked) == 2


def test_no_request_overtakes_one_whose_batches_are_proposed_in_turns(tmp_path: Path) -> None:
    batch = record_batch(b"x", 1)
    many, one = (hostile_clients.produce([(b"t", 0)] * count, batch) for count in (10_000, 1))
    with LocalCluster(tmp_path, 1).start() as cluster, connect(cluster.leader().kafka) as connection:
        assert not errors(ask(connection, "create_topics", name="t", num_partitions=1, configs=()))
        connection.sendall(many + one)
        offsets = [found(receive(connection, sent), "base_offset") for sent in (many, one)]
        assert offsets == [list(range(10_000)), [10_000]]
