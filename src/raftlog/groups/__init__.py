"""The consumer group coordinator, as a state machine without I/O or a clock."""
