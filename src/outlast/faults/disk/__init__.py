"""Faults of disks: full, slow, read-only or without power."""
