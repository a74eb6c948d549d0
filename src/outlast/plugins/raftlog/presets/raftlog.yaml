# Three members of the Raft-replicated log.
system: raftlog
nodes: 3
sync: on
