"""Checkers of logs and queues."""
