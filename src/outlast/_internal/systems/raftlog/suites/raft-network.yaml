title: Test raftlog with latency, packet loss, partitions and delayed connection closes
