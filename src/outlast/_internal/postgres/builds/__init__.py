"""Finds and fetches PostgreSQL builds."""
