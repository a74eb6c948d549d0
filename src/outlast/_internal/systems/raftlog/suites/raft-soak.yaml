title: Run raftlog under load with three failures per minute
