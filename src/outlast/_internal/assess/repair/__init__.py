"""Repair by experiment: each suspect is a hypothesis, and a lab decides."""
