"""Searches a simulated cluster for drills that may break the real one. Nothing here gives a verdict."""
