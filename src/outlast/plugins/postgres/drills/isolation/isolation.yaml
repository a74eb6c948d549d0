# Goal: the database shows no anomaly that its isolation level forbids; those that the level allows are listed.
# Method: twelve clients run short transactions that append to lists and read them, over a few keys at a time; the
# history is searched for cycles. Nothing is broken. --set level=serializable, repeatable-read or read-committed.
title: No anomaly that the isolation level forbids
workload: {list-append: {clients: 12}}
level: serializable
duration: 10s
checks: {replicas_equal: true}
