"""Experiments made of many runs: suites, chaos, campaigns and searches."""
