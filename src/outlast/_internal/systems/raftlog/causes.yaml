# Rules that identify the cause of a raftlog failure. The format is in results/checkers/causes/rules.py.
rules:
  - id: disk-full
    explains: [outage, no-failover, node-behind]
    cause: The disk of {node} was full, so it could not write its log.
    when:
      - {log: raftlog, node: subject, at: second-half, match: 'No space left on device'}
    permanent: true

  - id: election
    explains: [outage]
    facts: [takeover]
    cause: Writes stopped until the other members elected a new leader to replace {node}; {outcome}.
    when:
      - {log: fault, node: subject, at: start, match: '^(host_|process_|net_partition|power_loss)'}
    unless:
      - {log: fault, node: other, match: '.'}
    fallback: true
