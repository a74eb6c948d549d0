"""Raft as a pure state machine, which takes events and returns the I/O to perform."""
