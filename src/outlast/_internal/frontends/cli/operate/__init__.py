"""Commands that operate a running cluster."""
