"""Outlast's implementation. Nothing in here is public. docs/contributing/architecture.md describes the layers."""
