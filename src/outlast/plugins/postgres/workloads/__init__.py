"""Workloads for PostgreSQL."""
