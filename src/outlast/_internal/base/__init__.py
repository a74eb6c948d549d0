"""Configuration, errors, secrets, units and the registry of plugins."""
