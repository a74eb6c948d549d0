"""The released name of ``outlast.config.cluster``."""

from outlast.config.cluster import ClusterSpec, NodeSpec, PostgresqlSpec, ServiceSpec

__all__ = ["ClusterSpec", "NodeSpec", "PostgresqlSpec", "ServiceSpec"]
