"""Starts clusters on loopback for tests and benchmarks."""
