"""Runs Patroni's unmodified code, with its input and output connected to the model."""
