"""Assessments whose drills run on an attached cluster."""
