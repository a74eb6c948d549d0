"""Cases for the requests about topics."""

from kafka_fields.case import FieldCase, KafkaSession


def partitions_of_a_new_topic(kafka: KafkaSession) -> int:
    (topic,) = kafka.send("Metadata", topics=[{"name": kafka.new_topic(2)}]).topics
    return len(topic.partitions)


CASES = [
    FieldCase("CreateTopics", "topics.num_partitions", "two partitions", partitions_of_a_new_topic, 2),
]
