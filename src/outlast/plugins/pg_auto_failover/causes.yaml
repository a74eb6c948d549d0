# Causes that the logs of the monitor and the keepers show. The format is in checkers/causes/rules.py.
# Source of the messages: pg_auto_failover, group_state_machine.c and service_keeper.c.
rules:
  - id: monitor-down
    explains: [outage, no-failover]
    cause: The monitor was down or cut off when {node} failed, and only the monitor can start a failover; {outcome}.
    when:
      - {log: fault, node: monitor, lasting: true, match: '^(host_|process_|net_(partition|blackhole)|power_loss|crash_loop)'}
      - &gone {log: fault, node: subject, at: start, match: '^(host_|net_|process_|power_loss|crash_loop)'}
    quote:
      - {log: pg_autoctl, match: 'Failed to (get the goal state from|contact) the monitor'}
      - &unhealthy {log: postgresql, node: monitor, match: '"(?P<node>[^"]+)" \S+ is marked as unhealthy by the monitor'}
    remedy: The monitor is a single point of failure for failovers. Alert on it, and keep it on a host of its own.
    permanent: true
    permanent_after_s: 10

  - id: lag-limit
    explains: [outage, no-failover]
    facts: [primary-stayed, same-primary, no-primary]
    cause: No standby was promoted, because the most advanced one was too far behind {node}.
    when:
      - {log: postgresql, node: monitor, at: second-half, match: 'which is more than pgautofailover\.\w+_wal_log_threshold'}
    remedy: Raise pgautofailover.promote_wal_log_threshold on the monitor, which accepts the loss of more writes.

  - id: waiting-for-standbys
    explains: [outage, no-failover]
    cause: The monitor waited for more standbys to report their position, since any of them may have had the last commit.
    when:
      - {log: postgresql, node: monitor, lasting: true, match: 'Failover still in progress (with \d+ candidates|after \d+ nodes reported)'}
    quote:
      - *unhealthy
      - {log: postgresql, node: monitor, match: 'to report_lsn'}
    remedy: Bring a second standby back. A failover needs number_sync_standbys + 1 of them.

  - id: monitor-timeouts
    explains: [outage]
    facts: [new-primary]
    cause: The monitor waited for its timeouts before it replaced {node}; {outcome}.
    when:
      - *unhealthy
      - {log: postgresql, node: monitor, at: second-half, match: &to-wait-primary 'Setting goal state of .* to wait_primary'}
    quote:
      - *gone
      - {log: postgresql, node: monitor, match: 'Setting goal state of .* to draining'}
    remedy: Lower pg_auto_failover.node_considered_unhealthy_timeout and pg_auto_failover.primary_demote_timeout.
    fallback: true

  - id: health-check-failed
    explains: [failover]
    cause: The monitor's health checks of {node} failed; {outcome}.
    when:
      - *unhealthy
      - {log: postgresql, node: monitor, match: 'Setting goal state of .* became unhealthy'}
    remedy: Raise pg_auto_failover.node_considered_unhealthy_timeout to ride out a short interruption.
    fallback: true

  - id: not-fenced
    explains: [two-writers]
    facts: [new-primary]
    cause: '{node} did not stop its PostgreSQL, which kept taking writes after {outcome}.'
    when:
      - {log: postgresql, node: monitor, match: *to-wait-primary}
      - *gone
    quote: [*unhealthy]
    remedy: Use synchronous replication (sync=on), so that the old primary cannot commit alone.
    permanent: true
    fallback: true
