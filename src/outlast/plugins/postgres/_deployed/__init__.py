"""Converts a deployment's effective settings into cluster specs for the failure and remedy catalogs, and edits them."""
