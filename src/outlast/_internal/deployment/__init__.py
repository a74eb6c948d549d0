"""Finds, collects, parses and models a user's cluster configuration, independently of where it is tested."""
