"""The admin API: health, status, metrics, membership, and registers for consistency checks."""
