# Causes in the clients, proxies and poolers. The format is in checkers/causes/rules.py.
# HAProxy prints each change twice; only the line that begins with the message has a time.
changes:
  proxy-kept-sessions: [shutdown_sessions]
  pooler-login-retry: [server_login_retry]
  proxy-slow-to-switch: [inter]

rules:
  - id: proxy-kept-sessions
    explains: [outage]
    facts: [slow-route]
    settings: {route: 'haproxy|pgbouncer', haproxy.shutdown_sessions: 'off'}
    cause: HAProxy marked {node} as down but left its sessions open, so clients stayed connected to it although {outcome}.
    when:
      - &marked-down {log: haproxy, match: '^Server write/(?P<node>\S+) is DOWN'}
    quote:
      - &marked-up {log: haproxy, match: '^Server write/\S+ is UP'}
      - {log: client, match: 'in a read-only transaction'}
    remedy: Set haproxy.shutdown_sessions to on (in haproxy.cfg, on-marked-down shutdown-sessions).

  - id: pooler-login-retry
    explains: [outage]
    facts: [slow-route]
    settings: {route: pgbouncer}
    cause: After a failed login, PgBouncer waited for server_login_retry before it connected again, although {outcome}.
    when:
      - {log: pgbouncer, at: second-half, match: 'server login has been failing|server_login_retry'}
    quote:
      - {log: pgbouncer, match: 'closing because: (connect failed|server conn crashed|login failed|connect timeout)'}
      - *marked-up
    remedy: Lower pgbouncer.server_login_retry, for example to 1 s.

  - id: pooler-kept-sessions
    explains: [outage]
    facts: [slow-route]
    settings: {route: pgbouncer}
    cause: PgBouncer kept its server connections to {node} after it had become a standby; {outcome}.
    when:
      - {log: client, at: second-half, match: 'in a read-only transaction'}
    remedy: Run RECONNECT on PgBouncer after a failover or switchover, or lower pgbouncer.server_lifetime.

  - id: proxy-health-check-failed
    explains: [outage]
    facts: [primary-stayed]
    settings: {route: 'haproxy|pgbouncer'}
    cause: HAProxy's health check of {node} failed ({reason}), so it had no server for writes although {outcome}.
    when:
      - {log: haproxy, at: start, match: '^Server write/(?P<node>\S+) is DOWN, reason: (?P<reason>[^,]+)'}
    quote:
      - {log: haproxy, match: '^(proxy|backend) write has no server available'}
      - *marked-up
    remedy: Raise haproxy.fall or haproxy.timeout_check. The check queries the cluster manager, so it fails whenever the manager is down.

  - id: proxy-down
    explains: [outage]
    facts: [primary-stayed]
    settings: {route: 'haproxy|pgbouncer|pgpool'}
    cause: The proxy or pooler that clients connect through was down, while {outcome}.
    when:
      - {log: fault, node: proxy, at: start, match: &down '^(host_|process_(kill|pause)|power_loss)'}
      - {log: fault, node: proxy, at: second-half, match: *down}
    remedy: Run a second proxy or pooler on another host, and configure clients with both addresses.

  - id: clients-without-timeouts
    explains: [outage]
    facts: [clients-hung]
    cause: Clients kept waiting for a response from {node}, although {outcome}.
    when:
      - {log: fault, node: subject, at: second-half, match: '^(host_|net_|process_pause|power_loss)'}
    remedy: Configure clients with tcp_user_timeout, TCP keepalives and a query timeout.
    fallback: true

  - id: proxy-slow-to-switch
    explains: [outage]
    facts: [slow-route]
    settings: {route: 'haproxy|pgbouncer'}
    cause: HAProxy's health checks were slow to detect the new primary, although {outcome}.
    when:
      - {log: haproxy, at: end, match: '^Server write/\S+ is UP'}
    quote: [*marked-down]
    remedy: Lower haproxy.inter, haproxy.downinter and haproxy.rise.
