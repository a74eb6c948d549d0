# Three Redis servers, each with a Sentinel beside it.
system: redis
nodes: 3
sync: off
