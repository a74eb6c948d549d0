"""Finds the clusters that Kubernetes operators run in the user's manifests, and reads them into one model."""
