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

  - id: acknowledged-before-sync
    explains: [lost-writes]
    cause: etcd acknowledged the writes before its log was on disk, and then {node} lost power.
    when:
      - {log: finding, match: 'cause: before-sync'}
      - {log: fault, at: until-end, match: '^power_loss'}
    remedy: Use etcd 3.5.5 or 3.4.21, or newer. Older releases do this when they run as a single member.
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
