"""The effective settings of a cluster, each with its file and line. Start at ``deployment.py``."""
