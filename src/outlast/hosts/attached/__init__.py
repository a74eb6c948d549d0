"""Represents an existing cluster as a lab, without running an agent on its machines."""
