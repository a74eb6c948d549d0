"""Sends seeded sequences of requests to a real Kafka broker and to raftlog, and compares the responses."""
