"""Checks linearizability: whether the operations on an object have an order that respects real time."""
