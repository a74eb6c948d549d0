"""Real Kubernetes for tests: an API server on loopback, or three nodes in namespaces of their own."""
