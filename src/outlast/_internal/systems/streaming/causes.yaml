# Rules that identify the cause of a failure from the simulated operator's log. The format is in
# results/checkers/causes/rules.py.
# The patterns also accept the wording in runs stored by earlier releases.
rules:
  - id: operator-delay
    explains: [outage]
    facts: [takeover]
    cause: >-
      This cluster has no automatic failover, so writes stopped until the simulated operator replaced {node};
      {outcome}.
    when:
      - {log: operator, node: subject, match: '^(failure detected by|seen in) \d+ '}
      - {log: operator, node: subject, match: 'is the new primary|leads from now on'}
    remedy:
      - text: Use a cluster manager with automatic failover, such as Patroni.
        risk: With asynchronous replication, an automatic failover can lose commits.
    fallback: true
