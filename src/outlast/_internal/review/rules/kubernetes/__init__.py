"""Configuration review rules for the manifests of Kubernetes PostgreSQL operators."""
