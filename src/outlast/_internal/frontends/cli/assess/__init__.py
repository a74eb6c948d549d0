"""The command ``outlast assess``."""
