"""Suites for PostgreSQL clusters."""
