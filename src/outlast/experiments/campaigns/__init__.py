"""Experiments made of many runs: campaigns, matrices, chaos, search, shrink and tune."""
