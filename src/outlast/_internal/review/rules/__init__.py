"""The rules that belong to no single manager. A manager's own rules are in its package under ``systems``."""
