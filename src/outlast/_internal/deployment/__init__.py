"""Finds, parses, models and reviews a user's cluster configuration, independently of where it is tested."""
