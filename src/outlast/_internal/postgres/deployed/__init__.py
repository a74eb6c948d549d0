"""Describes the user's deployment files as cluster specs, and edits the settings in those files.

Outlast uses the specs to choose which failures to test and which fixes to propose.
"""
