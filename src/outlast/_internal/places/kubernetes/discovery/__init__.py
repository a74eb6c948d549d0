"""Finds the cluster that ``k8s://NAMESPACE/CLUSTER`` names. It only reads, and only from the API server."""
