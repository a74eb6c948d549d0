"""The worker processes that drive SQL workloads, and the code that reads the workloads' data back after a run."""
