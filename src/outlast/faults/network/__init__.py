"""Faults of the network: partitions, delay, loss and broken connections."""
