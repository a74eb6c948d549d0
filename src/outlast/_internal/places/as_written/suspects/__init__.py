"""Finds the lines of the user's files that may have caused a finding, and the edits that would test each."""
