"""Finds the PostgreSQL clusters in the user's Kubernetes manifests, and reads them into one model for all operators."""
