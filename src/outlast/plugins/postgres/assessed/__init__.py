"""What ``outlast assess`` examines: the user's arguments as one cluster, and a remedy in her own format."""

from outlast.plugins.postgres.assessed.subject import AssessedCluster, read_subject

__all__ = ["AssessedCluster", "read_subject"]
