"""Finds the configuration files in a repository, and groups them into clusters."""
