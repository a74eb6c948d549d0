title: An isolated Redis primary loses writes, unless its clients wait for every replica
system: redis
settings: [profile=fast]
