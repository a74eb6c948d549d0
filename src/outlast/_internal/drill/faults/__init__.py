"""Faults. Each ``Fault`` injects one kind of failure, verifies that it took effect, and heals it."""
