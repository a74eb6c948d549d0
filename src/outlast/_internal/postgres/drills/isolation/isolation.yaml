# Goal: the database shows no anomaly that its isolation level forbids. Permitted anomalies are listed.
# Method: 12 clients run short transactions that read and append to a few lists. The history is searched for
# dependency cycles. No fault is injected. Choose the level with --set level=serializable, repeatable-read or
# read-committed.
# Expected verdict: pass.
title: Check transactions for anomalies that the isolation level forbids
workload: {list-append: {clients: 12}}
level: serializable
duration: 10s
checks: {replicas_equal: true}
