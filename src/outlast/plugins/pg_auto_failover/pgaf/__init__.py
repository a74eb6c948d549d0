"""Runs the test specifications of pg_auto_failover, its ``.pgaf`` files, on the hosts of a lab."""
