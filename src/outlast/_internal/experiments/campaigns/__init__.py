"""Runs drills many times with variations: campaigns, matrices, and the chaos, search, shrink and tune commands."""
