"""Exports a cluster as a Compose project that runs without Outlast. Start at the module ``project``."""
