"""Requests for topics and partitions that cannot be met are answered at once, and nothing is proposed."""

from __future__ import annotations

from contextlib import closing
from datetime import timedelta
from pathlib import Path

import pytest
from kafka_fields.case import KafkaSession
from kafka_fields.topics import create, new
from kafka_requests import ask, connect, errors, found

from raftlog.store.state_machine import ALL_PARTITIONS_MAX, PARTITIONS_MAX, TOPICS_MAX
from raftlog.testing.local_cluster import LocalCluster, wait_for


def test_without_a_leader_a_client_gets_a_retriable_error(tmp_path: Path) -> None:
    with LocalCluster(tmp_path).start(1) as cluster:
        wait_for("the node", cluster.nodes[1].status)
        with connect(cluster.nodes[1].kafka) as connection:
            refused = ask(connection, "create_topics", name="t", configs=(), timeout=timedelta(seconds=0.1))
            assert errors(refused) == {"NOT_CONTROLLER"}
            assert errors(ask(connection, "find_coordinator", key="g")) == {"COORDINATOR_NOT_AVAILABLE"}


def test_validating_counts_the_other_topics_of_the_request(cluster: LocalCluster) -> None:
    kafka = KafkaSession(cluster, "CreateTopics", 4)
    with closing(kafka.client):
        for fitting, count, error in (
            (TOPICS_MAX, 1, "POLICY_VIOLATION"),
            (ALL_PARTITIONS_MAX // PARTITIONS_MAX, PARTITIONS_MAX, "INVALID_PARTITIONS"),
        ):
            topics = (new(f"t{number}", num_partitions=count) for number in range(fitting + 1))
            assert create(kafka, *topics, validate_only=True) == ["NONE"] * fitting + [error]


@pytest.mark.slow
@pytest.mark.parametrize("shards", [1, 2])
def test_partitions_beyond_the_limit_are_rejected_before_they_are_proposed(
    tmp_path: Path, shards: int
) -> None:
    single = LocalCluster(tmp_path, 1, top=f"shards = {shards}")
    with single.start() as cluster, connect(cluster.leader().kafka) as connection:

        def make(name: str, partitions: int, *, validate_only: bool = False) -> set[str]:
            asked = {"name": name, "num_partitions": partitions, "validate_only": validate_only}
            return errors(ask(connection, "create_topics", **asked, configs=()))

        full, rest = divmod(ALL_PARTITIONS_MAX, PARTITIONS_MAX)
        assert not any(make(f"t{number}", PARTITIONS_MAX) for number in range(full))
        assert make("t0", 1, validate_only=True) == {"TOPIC_ALREADY_EXISTS"}
        assert not make("last", rest - 1)
        assert not errors(ask(connection, "create_partitions", name="last", count=rest))
        before = cluster.leader().status()["last_index"]
        assert make("more", 1) == {"INVALID_PARTITIONS"}
        assert errors(ask(connection, "create_partitions", name="last", count=rest + 1)) == {
            "INVALID_PARTITIONS"
        }
        assert cluster.leader().status()["last_index"] == before


@pytest.mark.slow
def test_a_node_that_has_not_joined_reports_no_leader_instead_of_an_unknown_topic(tmp_path: Path) -> None:
    with LocalCluster(tmp_path, 2, founders=1).start(2) as cluster:
        wait_for("the node", cluster.nodes[2].status)
        with connect(cluster.nodes[2].kafka) as connection:
            answer = ask(connection, "metadata", name="t", allow_auto_topic_creation=False)
            assert errors(answer) == {"LEADER_NOT_AVAILABLE"}
            assert 1 in found(answer, "node_id")
            with pytest.raises(ConnectionError):  # a list of all topics has no error code
                ask(connection, "metadata", topics=None)
        cluster.start(1)
        wait_for("a leader", lambda: (cluster.nodes[1].status() or {}).get("role") == "leader")
        with connect(cluster.nodes[1].kafka) as connection:
            answer = ask(connection, "metadata", name="t", allow_auto_topic_creation=False)
            assert errors(answer) == {"UNKNOWN_TOPIC_OR_PARTITION"}
        with connect(cluster.nodes[2].kafka) as connection:
            answer = ask(connection, "metadata", name="t", allow_auto_topic_creation=False)
            assert errors(answer) == {"LEADER_NOT_AVAILABLE"}
