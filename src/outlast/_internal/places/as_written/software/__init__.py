"""Provides the programs that the user's files need, in the versions that the user's hosts run."""
