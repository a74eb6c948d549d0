"""The error that the editors of all formats raise."""

from __future__ import annotations


class NotEditableError(Exception):
    """A file cannot express a change, or cannot be changed without affecting something else."""
