# Goal: find that a primary and its standbys can show two writes in opposite orders, though each alone is clean.
# Method: six writers each write a key of their own in each slice of time; these and readers at every node read all
# keys of the slice, each in one snapshot. Nothing is broken, and no setting is out of the ordinary.
# Expected verdict: fail. Source: Kingsbury, "Amazon RDS for PostgreSQL 17.4" (Jepsen, 2025).
title: Reads at the primary and at its standbys agree on the order of writes
workload: {long-fork: {clients: 6, writers: 6}}
level: repeatable-read
duration: 15s
checks: {replicas_equal: true}
