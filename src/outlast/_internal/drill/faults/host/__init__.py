"""Host faults: a host is powered off, restarted or frozen."""
