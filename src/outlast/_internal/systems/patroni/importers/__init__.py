"""Readers of files that describe a Patroni cluster."""
