"""Observes and controls a running lab, and injects its faults."""
