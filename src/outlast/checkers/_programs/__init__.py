"""Checks of a user's program, from its commits on the servers and from what it reported itself."""
