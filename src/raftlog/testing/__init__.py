"""What tests and benchmarks share: clusters of processes on loopback."""
