# Goal: show that a primary and its standbys can make two writes visible in opposite orders.
# Method: in each time slice, 6 writers each update their own key. Clients on every node read all keys of the slice in
# one snapshot. No fault is injected, and no special setting is used.
# Expected verdict: fail (long_fork or rw_register), or pass if it misses the race.
# Source: Kingsbury, "Amazon RDS for PostgreSQL 17.4" (Jepsen, 2025).
title: Check whether the primary and standbys agree on commit order (expected to fail)
workload: {long-fork: {clients: 6, writers: 6}}
level: repeatable-read
duration: 15s
checks: {replicas_equal: true}
