"""Recognises the clusters of each supported Kubernetes operator, and asks the operator for switchovers."""
