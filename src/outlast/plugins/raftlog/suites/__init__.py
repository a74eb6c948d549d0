"""Suites for replicated logs."""
