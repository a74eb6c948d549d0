"""Reads what a run has shown from its report, once, before the run enters the journal.

The run has judged itself, and has already weighed any overload. Nothing here changes the verdict of a check.
"""
