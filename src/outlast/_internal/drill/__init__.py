"""Runs one drill: its workload, its faults and the wait for recovery."""
