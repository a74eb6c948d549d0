"""The record of a run: client operations, faults, observations and the final read."""
