"""Network faults: partitions, delay, packet loss and broken connections."""
