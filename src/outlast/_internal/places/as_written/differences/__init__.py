"""Adapts what a lab cannot run as written, and records each difference from production."""
