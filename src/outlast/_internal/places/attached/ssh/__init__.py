"""Attaches a cluster by its hosts' names. The hosts are read over SSH, and nothing changes on them."""
