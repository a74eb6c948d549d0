"""kafka-python with its default settings: produce|consume|transact|read-committed BOOTSTRAP TOPIC [GROUP]."""

import signal
import sys

from kafka import KafkaConsumer, KafkaProducer, OffsetAndMetadata, TopicPartition

what, bootstrap, topic, *group = sys.argv[1:]
servers = bootstrap.split(",")
if what in ("consume", "read-committed"):
    stopped: list[int] = []
    signal.signal(signal.SIGTERM, lambda number, _: stopped.append(number))
    isolation = {"isolation_level": "read_committed"} if what == "read-committed" else {}
    consumer = KafkaConsumer(
        topic, bootstrap_servers=servers, group_id=group[0], auto_offset_reset="earliest", **isolation
    )
    while not stopped:
        for messages in consumer.poll(200).values():
            for message in messages:
                print(message.value.decode(), flush=True)
    consumer.close()
elif what == "produce":
    producer = KafkaProducer(bootstrap_servers=servers)
    for line in sys.stdin:
        producer.send(topic, line.strip().encode())
    producer.close()
else:
    producer = KafkaProducer(bootstrap_servers=servers, transactional_id=topic)
    producer.init_transactions()
    for value, end in ((b"aborted", producer.abort_transaction), (b"committed", producer.commit_transaction)):
        producer.begin_transaction()
        producer.send(topic, value, partition=0).get()
        producer.send_offsets_to_transaction(
            {TopicPartition(topic, 0): OffsetAndMetadata(1, "", -1)}, f"of-{group[0]}"
        )
        end()
    producer.close()
