title: Kill and partition raftlog members, and check for data loss and split brain
