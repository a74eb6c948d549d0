title: One-way and two-way network partitions of the primary
