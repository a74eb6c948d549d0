# A three-member raftlog cluster (a Kafka-compatible log replicated with Raft).
system: raftlog
nodes: 3
sync: on
