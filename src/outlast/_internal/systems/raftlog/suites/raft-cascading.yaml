title: Check that raftlog recovers from a total outage within 10 s and without data loss
