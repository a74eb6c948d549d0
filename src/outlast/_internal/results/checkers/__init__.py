"""Checkers: pure functions from a history to findings. They never touch a running system."""
