# Goal: clients that lose the leader, while the members hear each other, lose nothing that was acknowledged.
# Method: the leader is cut off from the clients for 8 s and not from its peers, so it goes on to lead.
# Source: requirements of the Raft log, network chaos, "Network Partition", on client links.
title: Cut the clients off from the leader; nothing acknowledged is lost
cluster: raftlog
workload: {log: {clients: 8, rate: 200/s}}
timeline:
  - {at: 4s, fault: net_blackhole, on: primary, heal: 6s, params: {peers: clients}}
duration: 20s
checks: {acked_lost: 0, outage_s: 15s, replicas_equal: true}
