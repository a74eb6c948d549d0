"""Builds the sealed hosts and their file systems."""
