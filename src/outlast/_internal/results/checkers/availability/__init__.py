"""Availability checkers: outages, errors, throughput, promotions and rejoins."""

from outlast.moved import moved_names

__getattr__ = moved_names(__name__)
