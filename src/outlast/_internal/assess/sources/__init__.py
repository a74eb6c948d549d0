"""Reads the arguments of ``outlast assess`` as a cluster."""
