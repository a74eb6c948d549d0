"""A Raft-replicated message log that implements the Kafka protocol."""
