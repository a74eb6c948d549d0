title: Check that killed, lagging and restarted raftlog members recover every message
