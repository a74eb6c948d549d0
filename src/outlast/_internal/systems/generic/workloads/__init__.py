"""Workloads for any system that has a client for them."""
