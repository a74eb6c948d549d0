# Three Redis servers, each with a Sentinel on the same host.
system: redis
nodes: 3
sync: off
