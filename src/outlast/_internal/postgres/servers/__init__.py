"""Configures, runs and probes one PostgreSQL server, under any manager."""
