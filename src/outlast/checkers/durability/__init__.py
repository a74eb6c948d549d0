"""Checkers of data: lost writes, two writers, equal replicas and restores."""
