title: Delete, evict, drain, partition and pause the primary of a cluster in Kubernetes
drills: [switchover, primary-partition]
