"""Faults of processes: killed, paused, starved or stopped."""
