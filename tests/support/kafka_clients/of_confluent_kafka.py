"""confluent-kafka with its default settings: produce|consume|transact|read-committed BOOTSTRAP TOPIC [GROUP]."""

import signal
import sys

from confluent_kafka import Consumer, Producer, TopicPartition

what, bootstrap, topic, *group = sys.argv[1:]
where = {"bootstrap.servers": bootstrap}
if what in ("consume", "read-committed"):
    stopped: list[int] = []
    signal.signal(signal.SIGTERM, lambda number, _: stopped.append(number))
    consumer = Consumer({**where, "group.id": group[0], "auto.offset.reset": "earliest"})
    consumer.subscribe([topic])
    while not stopped:
        message = consumer.poll(0.2)
        if message is not None and message.error() is None:
            print((message.value() or b"").decode(), flush=True)
    consumer.close()
elif what == "produce":
    producer = Producer(where)
    for line in sys.stdin:
        producer.produce(topic, line.strip())
        producer.poll(0)
    sys.exit(producer.flush(60))
else:
    producer = Producer({**where, "transactional.id": topic})
    producer.init_transactions()
    metadata = Consumer({**where, "group.id": f"of-{group[0]}"}).consumer_group_metadata()
    for value, end in (("aborted", producer.abort_transaction), ("committed", producer.commit_transaction)):
        producer.begin_transaction()
        producer.produce(topic, value, partition=0)
        producer.flush()
        producer.send_offsets_to_transaction([TopicPartition(topic, 0, 1)], metadata)
        end()
