"""Runs one drill: starts the workload, injects the faults, and checks the recorded history."""
