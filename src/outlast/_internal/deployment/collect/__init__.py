"""Copies the configuration of running hosts over SSH into a local directory, with one subdirectory for each host."""
