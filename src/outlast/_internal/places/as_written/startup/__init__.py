"""Starts a lab for the first time."""
