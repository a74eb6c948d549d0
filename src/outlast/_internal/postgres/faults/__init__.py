"""Faults inside PostgreSQL."""
