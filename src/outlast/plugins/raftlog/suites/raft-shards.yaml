title: Several Raft groups on the same members lose nothing while these die or are cut off
