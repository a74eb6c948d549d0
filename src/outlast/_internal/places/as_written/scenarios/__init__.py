"""Chooses the failures that an assessment tests."""
