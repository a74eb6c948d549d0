"""Repeats and varies drills: campaigns, matrices, chaos, search, shrink and tune."""
