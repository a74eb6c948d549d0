"""Observes running hosts without changing them, and checks whether the cluster could fail over now."""
