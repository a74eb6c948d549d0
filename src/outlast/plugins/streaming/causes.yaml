# Causes that the operator's log shows. The format is in checkers/causes/rules.py.
rules:
  - id: operator-delay
    explains: [outage]
    facts: [takeover]
    cause: Nothing fails over by itself here, so writes stopped until the operator had replaced {node}; {outcome}.
    when:
      - {log: operator, node: subject, match: '^seen in \d+ '}
      - {log: operator, node: subject, match: 'leads from now on'}
    remedy: Use a failover manager, such as Patroni.
    fallback: true
