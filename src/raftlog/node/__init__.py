"""Connects the Raft core to a disk and a network, with one event loop and one writer thread."""
