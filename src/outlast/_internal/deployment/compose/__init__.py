"""Parses a Docker Compose project, and recognises what its containers run."""
