"""Experiments: single drills, assessments, suites, chaos, campaigns and searches."""
