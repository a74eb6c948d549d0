title: Delete, evict, drain, cut off and pause the primary of a cluster in Kubernetes
drills: [switchover, primary-partition]
