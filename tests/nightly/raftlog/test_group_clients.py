"""Consumer groups through the clients' ordinary APIs, and in states that need a cluster of their own."""

from __future__ import annotations

import os
import subprocess
from contextlib import closing
from datetime import timedelta
from pathlib import Path

import kafka
from checkout import CHECKOUT
from confluent_kafka import Consumer, ConsumerGroupState, Producer, TopicPartition
from confluent_kafka.admin import AclOperation, AdminClient
from kafka_requests import ask, connect, errors, found
from message_log import make_topic, transfer
from skips import cannot
from waiting import until

from outlast._internal.base.timeout_scaling import scaled
from raftlog.testing.local_cluster import LocalCluster, wait_for

KAFKAJS_CONSUMER = CHECKOUT / "tests/support/kafka_clients" / "kafkajs_commits.js"


def assigned_consumer(cluster: LocalCluster, settings: dict[str, str]) -> Consumer:
    """Return a member of group g that has been assigned topic t."""
    consumer = Consumer({"bootstrap.servers": cluster.bootstrap, "group.id": "g", **settings})
    consumer.subscribe(["t"])
    until(lambda: consumer.poll(0.05) or consumer.assignment(), "an assignment")
    return consumer


def test_admin_clients_manage_a_group_while_it_consumes_and_after(tmp_path: Path) -> None:
    with LocalCluster(tmp_path, 1).start() as cluster:
        for topic in ("t", "unused"):
            make_topic(cluster, topic)
        with (
            closing(assigned_consumer(cluster, {})) as consumer,
            closing(kafka.KafkaAdminClient(bootstrap_servers=cluster.bootstrap)) as python_admin,
        ):
            offsets = [TopicPartition("t", 0, 0), TopicPartition("unused", 0, 0)]
            consumer.commit(offsets=offsets, asynchronous=False)
            deleted = python_admin.delete_group_offsets(
                "g", [kafka.TopicPartition(o.topic, 0) for o in offsets]
            )
        assert {key.topic: error.__name__ for key, error in deleted.items()} == {
            "t": "GroupSubscribedToTopicError",
            "unused": "NoError",
        }
        admin = AdminClient({"bootstrap.servers": cluster.bootstrap})
        described = admin.describe_consumer_groups(["g"], include_authorized_operations=True)
        group = described["g"].result(scaled(20))
        assert (group.state, group.is_simple_consumer_group) == (ConsumerGroupState.EMPTY, False)
        assert set(group.authorized_operations) == {
            AclOperation.READ,
            AclOperation.DELETE,
            AclOperation.DESCRIBE,
        }


def test_a_static_consumer_restarts_without_a_rebalance(tmp_path: Path) -> None:
    static = {"group.instance.id": "one", "partition.assignment.strategy": "cooperative-sticky"}
    with LocalCluster(tmp_path, 1).start() as cluster, connect(cluster.leader().kafka) as connection:
        make_topic(cluster)
        for rack in ("a", "b"):  # its metadata differs, as it does when a member has owned partitions
            with closing(assigned_consumer(cluster, static | {"client.rack": rack})):
                (member,) = found(ask(connection, "describe_groups", groups=("g",)), "member_id")
                assert not errors(
                    ask(connection, "heartbeat", group_id="g", member_id=member, generation_id=1)
                )


def test_an_offset_with_its_own_retention_outlives_the_default(tmp_path: Path) -> None:
    with LocalCluster(tmp_path, 1, settings="[groups]\noffsets_retention_s = 0.2").start() as cluster:
        make_topic(cluster)
        with connect(cluster.leader().kafka) as connection:
            for version in (2, 3, 4, 5):
                fields = {"group_id": f"v{version}", "name": "t", "retention_time": timedelta(hours=1)}
                assert not errors(ask(connection, "offset_commit", version, **fields))
            until(
                lambda: found(ask(connection, "list_groups"), "group_id") == ["v2", "v3", "v4"],
                "the only offset without a retention time to expire",
            )


def test_a_node_without_a_leader_does_not_claim_that_there_are_no_groups(tmp_path: Path) -> None:
    with (
        LocalCluster(tmp_path).start(1) as cluster,
        wait_for("its Kafka port", lambda: connect(cluster.nodes[1].kafka)) as connection,
    ):
        assert errors(ask(connection, "list_groups")) == {"COORDINATOR_LOAD_IN_PROGRESS"}


def test_kafkajs_goes_on_committing_after_a_transfer_and_a_leader_kill(tmp_path: Path, kafkajs: str) -> None:
    cannot(None if kafkajs else "kafkajs cannot be fetched: there is no npm, or no network")
    output = tmp_path / "kafkajs.log"
    with LocalCluster(tmp_path, profile="default").start() as cluster, output.open("w") as file:
        make_topic(cluster)
        producer = Producer({"bootstrap.servers": cluster.bootstrap, "enable.idempotence": True})

        def produce_and_wait_for_commit(offset: int) -> None:
            producer.produce("t", b"x")
            assert producer.flush(scaled(30)) == 0
            until(lambda: f"committed {offset}" in output.read_text(), f"a commit in {output}", 60)
            with connect(cluster.leader().kafka) as connection:
                response = ask(connection, "offset_fetch", group_id="g", topics=None)
            assert found(response, "committed_offset") == [offset]

        command = ["node", KAFKAJS_CONSUMER, cluster.bootstrap, "t", "g"]
        with subprocess.Popen(command, stdout=file, env={**os.environ, "NODE_PATH": kafkajs}) as consumer:
            try:
                produce_and_wait_for_commit(1)
                transfer(cluster, cluster.followers()[0])
                produce_and_wait_for_commit(2)
                cluster.leader().kill()
                produce_and_wait_for_commit(3)
            finally:
                consumer.kill()
