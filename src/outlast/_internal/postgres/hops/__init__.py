"""Finds the hop between the clients and the primary at which writes are stuck."""
