"""Process faults: a process is killed, paused, starved or stopped."""
