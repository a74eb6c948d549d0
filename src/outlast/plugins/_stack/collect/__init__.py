"""Copies the configuration of running hosts over SSH into a directory of hosts."""
