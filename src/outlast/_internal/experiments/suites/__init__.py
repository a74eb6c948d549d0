"""Runs a suite of drills and checks, and combines their verdicts."""
