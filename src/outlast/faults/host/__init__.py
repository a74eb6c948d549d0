"""Host faults: a host is powered off, restarted, frozen or out of memory."""
