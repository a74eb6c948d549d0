"""How the workload ``log-transactions`` writes the copy of a message, for its clients and its checker alike."""

from __future__ import annotations


def copy_of(number: int, partition: int, partitions: int) -> int:
    """Return the copy of the message with this number in one of so many partitions."""
    return number * partitions + partition


def original_of(copy: int, partitions: int) -> tuple[int, int]:
    """Return the number and the partition of the message that was copied."""
    return divmod(copy, partitions)
