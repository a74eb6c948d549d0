"""Real clients write and read a compacted topic; what it drops leaves every member's files."""

from __future__ import annotations

import asyncio
import contextlib
from pathlib import Path

import aiokafka
import kafka
import pytest
from confluent_kafka import OFFSET_BEGINNING, Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient
from confluent_kafka.cimpl import NewTopic
from kafka_requests import ask, connect, found
from message_log import QUICK_SNAPSHOTS
from waiting import until

from outlast._internal.base.timeout_scaling import scaled
from raftlog.testing.local_cluster import LocalCluster

CODECS = ("none", "gzip", "snappy", "lz4", "zstd")
END = 2 * len(CODECS) + 2
Seen = list[tuple[int | None, bytes | None]]


def with_librdkafka(bootstrap: str) -> Seen:
    settings = {
        "bootstrap.servers": bootstrap,
        "group.id": "g",
        "enable.partition.eof": True,
        "check.crcs": True,
    }
    with contextlib.closing(Consumer({**settings, "fetch.wait.max.ms": 20})) as consumer:
        consumer.assign([TopicPartition("t", 0, OFFSET_BEGINNING)])
        *records, end = consumer.consume(len(CODECS) + 1, scaled(20))
        assert end.offset() == END
        return [(record.offset(), record.value()) for record in records]


def with_kafka_python(bootstrap: str) -> Seen:
    seen, partition = Seen(), kafka.TopicPartition("t", 0)
    with contextlib.closing(
        kafka.KafkaConsumer(bootstrap_servers=bootstrap, auto_offset_reset="earliest")
    ) as consumer:
        consumer.assign([partition])

        def at_end() -> bool:
            seen.extend((record.offset, record.value) for record in consumer.poll(100).get(partition, ()))
            return bool(consumer.position(partition) == END)

        until(at_end, "kafka-python to reach the end")
    return seen


async def with_aiokafka(bootstrap: str) -> Seen:
    seen, partition = Seen(), aiokafka.TopicPartition("t", 0)
    consumer = aiokafka.AIOKafkaConsumer("t", bootstrap_servers=bootstrap, auto_offset_reset="earliest")
    async with consumer, asyncio.timeout(scaled(20)):
        while await consumer.position(partition) < END:
            seen += [
                (one.offset, one.value) for one in (await consumer.getmany(timeout_ms=100)).get(partition, ())
            ]
    return seen


@pytest.mark.slow
def test_only_last_values_remain_on_every_disk_and_for_every_client(tmp_path: Path) -> None:
    settings = f"{QUICK_SNAPSHOTS}\nkeep_entries_max = 0\n[kafka]\nretention_check_s = 0.2"

    def holders(word: bytes) -> int:
        try:
            return sum(word in path.read_bytes() for path in tmp_path.glob("*/data/topics/t/0/*"))
        except FileNotFoundError:
            return -1

    with LocalCluster(tmp_path, profile="default", settings=settings).start() as cluster:
        where = {"bootstrap.servers": cluster.leader().kafka}
        admin = AdminClient({**where})
        config = {"cleanup.policy": "compact", "delete.retention.ms": "0", "max.compaction.lag.ms": "1"}
        admin.create_topics([NewTopic("t", 1, config=config)])["t"].result(scaled(20))
        plain = Producer({**where})
        plain.produce("t", b"regretted", b"doomed")
        plain.flush(scaled(20))
        until(lambda: holders(b"regretted") == 3, "the value on each disk")
        away = cluster.followers()[0]
        away.ask("POST", "/snapshot")
        away.kill()
        for codec in CODECS:
            producer = Producer({**where, "compression.type": codec, "enable.idempotence": True})
            for value in (b"old", b"new"):
                producer.produce("t", value * 100, codec)
            assert producer.flush(scaled(20)) == 0
        plain.produce("t", None, b"doomed")
        plain.flush(scaled(20))
        until(lambda: holders(b"doomed") == 1, "value and tombstone to leave two disks")
        away.start()
        cluster.wait_equal()
        assert "installed the snapshot" in away.log()
        until(lambda: holders(b"doomed") == 0, "them to leave the third")
        for node in cluster.nodes.values():
            node.kill()
        address = cluster.start().leader().kafka
        expected = [(offset, b"new" * 100) for offset in range(2, END, 2)]
        assert with_librdkafka(address) == expected
        assert with_kafka_python(address) == expected
        assert asyncio.run(with_aiokafka(address)) == expected
        with connect(address) as connection:
            shown = ask(connection, "describe_configs", resource_type=2, resource_name="t")
            assert config.items() <= set(zip(found(shown, "name"), found(shown, "value"), strict=True))
