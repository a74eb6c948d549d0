"""Runs the versions that the user's hosts run, and reports where the lab's differ."""
