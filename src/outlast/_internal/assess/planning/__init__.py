"""Turns the arguments of an assessment into its plan, for the command line and the Python API alike."""
