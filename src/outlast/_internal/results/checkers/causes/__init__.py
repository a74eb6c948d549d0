"""Finds out why a check did not pass, by matching the run's logs against the tested system's known causes."""
