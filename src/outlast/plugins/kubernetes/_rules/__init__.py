"""The review's rules for the manifests of operators."""
