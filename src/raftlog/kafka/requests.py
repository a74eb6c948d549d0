"""Re-exports the metadata, offset and topic request handlers, so that their released import paths keep working."""

from raftlog.kafka.metadata_requests import metadata
from raftlog.kafka.offset_requests import EARLIEST, LATEST, list_offsets, offset_for_leader_epoch
from raftlog.kafka.topic_requests import create_partitions, create_topics, delete_records, delete_topics

__all__ = [
    "EARLIEST",
    "LATEST",
    "create_partitions",
    "create_topics",
    "delete_records",
    "delete_topics",
    "list_offsets",
    "metadata",
    "offset_for_leader_epoch",
]
