"""Checks of a user's program, based on its commits on the servers and on the operations that it reported."""
