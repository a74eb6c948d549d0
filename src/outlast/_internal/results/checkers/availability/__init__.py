"""Availability checkers: outages, errors, throughput, promotions and rejoins."""
