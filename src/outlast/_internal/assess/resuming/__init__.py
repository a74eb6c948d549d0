"""Finds the earlier assessments of the same cluster or program, for ``--resume`` and ``--last-failed``."""
