"""Attaches a cluster by its hosts' names. Everything is read over SSH, and nothing changes on the hosts."""
