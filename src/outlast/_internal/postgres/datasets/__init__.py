"""Sample schemas and data that can be loaded into a new cluster."""
