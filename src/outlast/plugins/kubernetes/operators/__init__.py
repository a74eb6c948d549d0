"""Recognises each operator's clusters, and requests switchovers from it."""
