"""Exports a cluster as a Compose project that runs without Outlast. ``project`` is the entry point."""
