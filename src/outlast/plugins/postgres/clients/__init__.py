"""The worker processes that drive SQL workloads, and their final read."""
