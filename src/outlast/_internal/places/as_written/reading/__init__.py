"""Turns the user's files into the specification of a lab."""
