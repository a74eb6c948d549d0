"""Suites that span several systems."""
