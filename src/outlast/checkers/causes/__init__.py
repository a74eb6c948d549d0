"""Finds the cause of a finding that did not pass, by matching the system's rules against the run's logs."""
