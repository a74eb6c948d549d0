"""Turns a change of a cluster's settings into a diff of the user's own files, or into steps.

A plugin lists a ``ConfigEditor`` under ``editors``. Nothing here writes to a file.
"""
