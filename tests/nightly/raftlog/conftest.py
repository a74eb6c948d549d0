"""A cluster of three real processes on loopback, and the kafkajs client."""

from raftlog_fixtures import cluster, kafkajs  # noqa: F401
