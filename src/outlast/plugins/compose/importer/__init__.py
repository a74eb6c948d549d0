"""Reads a Docker Compose project as a cluster."""
