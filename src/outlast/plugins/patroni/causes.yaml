# Rules that identify the cause of a failure from Patroni's log. The format is in checkers/causes/rules.py.
# Source of the messages: Patroni, ha.py and postgresql/rewind.py.
changes:
  disk-full-restarted-in-place: [primary_start_timeout]
  restarted-in-place: [primary_start_timeout]
  lag-limit: [maximum_lag_on_failover]
  demoted-on-dcs-loss: [failsafe_mode]
  no-synchronous-candidate: [sync_standbys]
  rewind-failed: [remove_data_directory_on_rewind_failure]
  timeline-forked: [use_pg_rewind, wal_log_hints]
  wal-removed: [use_slots, wal_keep_size]
  manager-down-without-watchdog: [watchdog]
  woke-as-primary: [sync, synchronous_commit]
  back-within-ttl: [ttl]
  leader-key-ttl: [ttl]
  leader-key-expired: [ttl, retry_timeout]

rules:
  - id: disk-full-restarted-in-place
    explains: [outage, no-failover]
    facts: [same-primary, no-primary]
    cause: >-
      The disk of {node} was full, so PostgreSQL crashed, and Patroni kept restarting it in place instead of failing
      over; {outcome}.
    when:
      - &disk-full {log: postgresql, node: subject, match: '(PANIC|FATAL): .*No space left on device'}
      - &restart
        log: patroni
        node: subject
        match: &restarting 'INFO: (starting primary after failure|starting as readonly because i had the session lock|doing crash recovery|PostgreSQL is still starting up)'
    unless:
      - {log: patroni, node: other, match: 'exceeds maximum replication lag'}
    quote:
      - {log: patroni, node: subject, match: 'Crash recovery finished with code|failed to start postgres'}
      - {log: patroni, node: subject, match: 'PostgreSQL is still starting up'}
      - {log: postgresql, node: subject, at: second-half, match: 'database system is ready to accept connections'}
    remedy: &fail-over-at-once Set patroni.primary_start_timeout to 0, so that Patroni fails over as soon as the primary crashes.
    permanent: true

  - id: disk-full-restarted-in-place
    explains: [outage, failover]
    facts: [new-primary]
    cause: The disk of {node} was full, so PostgreSQL crashed, and Patroni first tried to restart it in place; {outcome}.
    when: [*disk-full, *restart]
    quote:
      - {log: patroni, node: subject, match: 'removed leader key after trying and failing to start postgres'}
      - {log: patroni, node: other, match: 'promoted self to leader'}
    remedy: *fail-over-at-once
    permanent: true

  - id: lag-limit
    explains: [outage, no-failover]
    facts: [primary-stayed, same-primary, no-primary]
    cause: No standby was promoted, because every candidate lagged behind {node} by more than maximum_lag_on_failover.
    when:
      - {log: patroni, node: other, at: second-half, match: 'My wal position exceeds maximum replication lag'}
    quote: &not-healthiest
      - {log: patroni, node: other, match: 'not the healthiest node'}
    remedy: Raise patroni.maximum_lag_on_failover. With asynchronous replication, a failover can then lose more data.

  - id: dcs-quota-exceeded
    explains: [outage, no-failover, node-behind]
    cause: etcd reached its storage quota and rejected writes, so no node could acquire or renew the leader key.
    when:
      - {log: patroni, at: until-end, match: 'database space exceeded'}
    remedy: Compact and defragment etcd, or raise etcd.quota-backend-bytes; then disarm the NOSPACE alarm.
    permanent: true

  - id: failsafe-call-failed
    explains: [outage, failover]
    cause: >-
      {node} lost its connection to the DCS and demoted itself despite failsafe_mode, because {member} did not respond
      to its failsafe request.
    when:
      - {log: patroni, node: subject, match: 'Request failed to (?P<member>\S+): POST \S+/failsafe'}
      - &demotion {log: patroni, node: subject, at: start, match: &demoted 'demot(ing|ed) self because (DCS is not accessible|failed to update leader lock)'}
    quote: &dcs-error
      - {log: patroni, node: subject, match: 'Error communicating with DCS|failed to update leader lock'}
    remedy: >-
      failsafe_mode requires a response from every member. Remove members that are down, and raise
      patroni.retry_timeout.

  - id: demoted-on-dcs-loss
    explains: [outage]
    cause: '{node} could not renew its leader key in the DCS and demoted itself; {outcome}.'
    when: [*demotion]
    quote: *dcs-error
    remedy: &failsafe >-
      Set patroni.failsafe_mode to true, so that the primary keeps running as long as it can reach all other members.

  - id: demoted-on-dcs-loss
    explains: [failover]
    cause: '{node} could not renew its leader key in the DCS and demoted itself; {outcome}.'
    when:
      - {log: patroni, node: subject, match: *demoted}
    quote: *dcs-error
    remedy: *failsafe

  - id: dcs-down
    explains: [outage, no-failover]
    facts: [same-primary, new-primary, no-primary]
    cause: No standby could take over from {node} while the DCS was unreachable; {outcome}.
    when:
      - {log: patroni, node: other, lasting: true, match: 'INFO: DCS is not accessible'}
      - {log: fault, node: dcs, lasting: true, match: '.'}
    remedy: Run three or five DCS members in separate failure domains.

  - id: switchover-without-quorum
    explains: [outage]
    settings: {sync: quorum}
    cause: >-
      {node} stepped down for a switchover, but no standby could reach enough other standbys to form a quorum;
      {outcome}.
    when:
      - {log: patroni, at: until-end, match: 'received switchover request with .* candidate=None'}
      - {log: patroni, node: subject, at: start, match: 'switchover: demoting myself'}
      - {log: patroni, node: other, at: second-half, lasting: true, match: 'Request failed to '}
      - {log: patroni, node: other, at: second-half, match: 'following a different leader because i am not the healthiest node'}
    remedy: Before a switchover, check that every standby is up and can reach the REST API of the others.

  - id: no-synchronous-candidate
    explains: [outage, no-failover]
    facts: [same-primary, no-primary]
    settings: {sync: 'on|strict|quorum'}
    cause: >-
      No standby was promoted, because none of the remaining standbys was known to have every synchronous commit from
      {node}.
    when:
      - {log: patroni, node: other, at: second-half, match: 'following a different leader because i am not the healthiest node'}
      - {log: fault, node: other, at: second-half, match: '^(host_|process_|net_partition|power_loss|stop_all)'}
    unless:
      - {log: patroni, node: other, match: 'is still alive|is ahead of my wal position|My timeline \d+ is behind|Watchdog device'}
    remedy: Raise patroni.synchronous_node_count, so that a second standby is eligible for promotion.

  - id: timeline-behind
    explains: [outage, no-failover]
    facts: [same-primary, no-primary]
    cause: No standby was promoted, because the candidates were on an older timeline than the cluster.
    when:
      - {log: patroni, node: other, at: second-half, match: 'My timeline \d+ is behind last known cluster timeline'}
    quote: *not-healthiest
    permanent: true

  - id: rewind-failed-disk-full
    explains: [node-behind]
    cause: '{node} had diverged from the new primary, and pg_rewind failed because its disk was full.'
    when:
      - {log: patroni, node: subject, at: until-end, match: 'pg_rewind: (error|fatal): .*No space left on device'}
    unless: &repaired
      - {log: patroni, node: subject, at: until-end, match: 'pg_rewind exit code=0|is set\. removing'}
    quote: &diverged
      - {log: postgresql, node: subject, at: until-end, match: 'PANIC: '}
      - {log: postgresql, node: subject, at: until-end, match: 'forked off current database system timeline'}
      - {log: patroni, node: subject, at: until-end, match: 'Failed to rewind from healthy primary'}
    remedy: Free space on its disk and reseed the node, because a failed pg_rewind leaves its data unusable.
    permanent: true

  - id: rewind-failed
    explains: [node-behind]
    cause: '{node} had diverged from the new primary, and pg_rewind failed: {error}.'
    when:
      - {log: patroni, node: subject, at: until-end, match: 'pg_rewind: (error|fatal): (?P<error>.*)'}
      - {log: patroni, node: subject, at: until-end, match: 'Failed to rewind from healthy primary'}
    unless: *repaired
    quote: *diverged
    remedy: Set patroni.postgresql.remove_data_directory_on_rewind_failure to true, so that Patroni reseeds the node.
    permanent: true

  - id: manager-down-without-watchdog
    explains: [two-writers, lost-writes]
    facts: [new-primary]
    settings: {watchdog: 'off|'}
    cause: Patroni on {node} was down and no watchdog fenced the node, so it kept accepting writes after {outcome}.
    when:
      - &manager-down {log: fault, node: subject, match: '^process_(kill|pause) .*process=(manager|patroni)'}
    quote:
      - &promotion {log: patroni, node: other, match: &promoted 'promoted self to leader by acquiring session lock'}
    remedy: >-
      Enable the watchdog: set watchdog.mode to required in patroni.yml (watchdog=on in Outlast). A failover can still
      lose commits unless synchronous_mode is on too (sync=on).
    permanent: true

  - id: woke-as-primary
    explains: [two-writers]
    facts: [new-primary]
    cause: "{node} was frozen when {outcome}. After it resumed, it accepted writes until Patroni demoted it."
    when:
      - {log: fault, node: subject, at: start, match: '^host_frozen'}
    quote: [*promotion]
    remedy: Turn on Patroni's synchronous_mode (sync=on in Outlast), so that the old primary cannot acknowledge commits.
    permanent: true

  - id: manager-down-without-watchdog
    explains: [outage]
    facts: [slow-route]
    settings: {watchdog: 'off|', route: 'libpq|'}
    cause: >-
      Patroni on {node} was down and no watchdog fenced the node, so clients stayed connected to it although
      {outcome}.
    when: [*manager-down, *promotion]
    remedy: "Enable the watchdog: set watchdog.mode to required in patroni.yml (watchdog=on in Outlast)."

  - id: back-within-ttl
    explains: [outage, no-failover]
    facts: [same-primary]
    cause: "{node} was down or unresponsive, but it recovered before its leader key expired; {outcome}."
    when:
      - {log: fault, node: subject, at: second-half, match: '^(host_|power_loss|process_pause)'}
    unless:
      - {log: patroni, node: other, match: 'not the healthiest node|DCS is not accessible|not allowed to promote'}
      - {log: patroni, node: subject, match: 'acquiring session lock|acquired session lock'}
    remedy: &ttl Lower patroni.ttl. The minimum that Patroni accepts is 20 s.
    fallback: true

  - id: restarted-in-place
    explains: [outage, no-failover]
    facts: [same-primary]
    cause: &restarted PostgreSQL on {node} crashed, and Patroni restarted it in place instead of failing over; {outcome}.
    when:
      - *restart
      - {log: postgresql, node: subject, at: second-half, match: 'database system is ready to accept (read-only )?connections'}
    quote: &crash
      - {log: postgresql, node: subject, match: 'PANIC: |was terminated by signal'}
      - {log: patroni, node: subject, match: 'Postgresql is not running'}
    remedy: *fail-over-at-once
    fallback: true

  - id: restarted-in-place
    explains: [outage, no-failover]
    facts: [no-primary]
    cause: *restarted
    when:
      - {log: patroni, node: subject, at: second-half, match: *restarting}
    quote: *crash
    remedy: *fail-over-at-once
    fallback: true

  - id: leader-key-ttl
    explains: [outage]
    facts: [new-primary]
    cause: The standbys had to wait for the leader key of {node} to expire; {outcome}.
    when:
      - {log: patroni, node: other, at: second-half, match: *promoted}
      - &gone {log: fault, node: subject, match: '^(host_|net_|process_|power_loss|cpu_starve|pod_|node_drain)'}
    unless:
      - {log: patroni, node: subject, match: 'Leader key released|removed leader (key|lock)|Demoting self \((graceful|immediate)\)'}
      - {log: patroni, node: other, match: 'INFO: DCS is not accessible'}
    quote:
      - &unreachable {log: patroni, node: other, match: 'Request failed to \S+: GET'}
    remedy: *ttl
    fallback: true

  - id: leader-key-expired
    explains: [failover]
    facts: [new-primary]
    cause: '{node} stopped renewing its leader key; {outcome}.'
    when: [*promotion, *gone]
    unless:
      - {log: patroni, node: subject, match: 'Leader key released|removed leader (key|lock)'}
    quote: [*unreachable]
    remedy: Raise patroni.ttl and patroni.retry_timeout to ride out a short interruption.
    fallback: true

remedies:
  asynchronous-replication: >-
    Turn on synchronous replication: set Patroni's synchronous_mode to true (sync=on in Outlast). To never fall back to
    asynchronous commits, also set synchronous_mode_strict (sync=strict).
  synchronous-standby-wait: >-
    Let any standby confirm a commit: set Patroni's synchronous_mode to quorum (sync=quorum in Outlast). Or lower
    wal_sender_timeout.
  promoted-standby-lacked-commits: >-
    Make commits wait for more standbys: raise Patroni's synchronous_node_count (sync_standbys in Outlast). If they
    already wait for all, fence the old primary before promoting a standby.
  shutdown-waits-for-walsender: >-
    Set patroni.primary_stop_timeout (requires synchronous mode), or lower wal_sender_timeout.
  timeline-forked: >-
    Set either patroni.postgresql.use_pg_rewind or patroni.postgresql.remove_data_directory_on_diverged_timelines to
    true.
  replication-stalled: >-
    Add a lag limit to the proxy's health check, or lower the limit (haproxy.read_check=/replica?lag=1MB).
