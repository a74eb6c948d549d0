title: Kill and partition members of a sharded raftlog cluster, and check for data loss
