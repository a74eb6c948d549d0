"""Reads a user's configuration files as a PostgreSQL cluster."""
