"""Checkers of what reads may see: counters, sets, sessions and stale reads."""
