"""``outlast assess`` in Kubernetes: on a scratch copy of a manifest, or in place."""
