"""``outlast assess`` in Kubernetes: on a temporary cluster created from a manifest, or on the user's own cluster."""
