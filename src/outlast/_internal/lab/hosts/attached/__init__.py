"""Represents an existing cluster as a lab, without installing anything on its machines.

When Outlast has access to a machine, for example over ssh, it sends a temporary agent or relay there.
"""
