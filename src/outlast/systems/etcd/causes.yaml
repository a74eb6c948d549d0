# Causes that etcd's log shows. The format is in checkers/causes/rules.py.
rules:
  - id: disk-full
    explains: [outage, no-failover, node-behind]
    cause: The disk of {node} was full, so etcd could not write.
    when:
      - {log: etcd, node: subject, match: 'no space left on device'}
    permanent: true

  - id: quota-exceeded
    explains: [outage]
    cause: The database reached its quota, so etcd refused writes.
    when:
      - {log: client, at: second-half, match: 'database space exceeded'}
    remedy: Compact and defragment the database, or raise quota-backend-bytes; then disarm the alarm.
    permanent: true

  - id: election
    explains: [outage]
    facts: [takeover]
    cause: Writes stopped until the other members had elected a successor to {node}; {outcome}.
    when:
      - {log: fault, node: subject, at: start, match: '^(host_|process_|net_partition|power_loss)'}
    unless:
      - {log: fault, node: other, match: '.'}
    fallback: true
