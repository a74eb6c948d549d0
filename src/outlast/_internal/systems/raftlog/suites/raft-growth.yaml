title: Measure the daily growth in resource usage of long-running raftlog members
