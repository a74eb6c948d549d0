"""Runs pg_auto_failover's own test specifications (``.pgaf`` files) on the hosts of a lab."""
