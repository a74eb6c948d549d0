"""Commands that start, inspect and remove a lab."""
