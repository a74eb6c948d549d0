"""Read consistency checkers: counters, sets, sessions and stale reads."""
