"""Turns the arguments of ``outlast assess`` into a cluster, and writes fixes in the user's format."""

from outlast.plugins.postgres.assessed.subject import AssessedCluster, read_subject

__all__ = ["AssessedCluster", "read_subject"]
