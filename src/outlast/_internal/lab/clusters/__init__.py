"""Starts, observes, operates, diagnoses and removes clusters."""
