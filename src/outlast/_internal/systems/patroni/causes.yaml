# Rules that identify the cause of a failure from Patroni's log. The format is in results/checkers/causes/rules.py.
# Source of the messages: Patroni, ha.py and postgresql/rewind.py.
changes:
  disk-full-restarted-in-place: [primary_start_timeout]
  restarted-in-place: [primary_start_timeout]
  lag-limit: [maximum_lag_on_failover]
  demoted-on-dcs-loss: [failsafe_mode]
  no-synchronous-candidate: [sync_standbys]
  rewind-failed: [wal_keep_size]
  synchronous-standby-wait: [wal_sender_timeout]
  old-timeline-from-archive: [wal_retrieve_retry_interval]
  stale-node-promoted: [check_timeline, sync]
  timeline-forked: [use_pg_rewind, wal_log_hints]
  member-slot-dropped: [member_slots_ttl]
  wal-removed: [use_slots, wal_keep_size]
  manager-down-without-watchdog: [watchdog]
  woke-as-primary: [sync, synchronous_commit]
  back-within-ttl: [ttl]
  leader-key-ttl: [ttl]
  leader-key-renewed-after-reset: [ttl]
  leader-key-expired: [ttl, retry_timeout]

steps:
  detection: {log: patroni, node: other, match: 'not the healthiest node|not allowed to promote|promoted self to leader'}
  election: {log: patroni, node: other, match: 'promoted self to leader'}

# Patroni gives the same final message for most of these. The order is that of its checks in is_healthiest_node.
standbys:
  - id: paused
    reason: Patroni is paused (maintenance mode)
    remedy: End the maintenance with patronictl resume.
    risk: Patroni then starts any server that was stopped on purpose.
    when:
      - {log: patroni, node: subject, at: second-half, match: 'INFO: PAUSE: '}
  - id: manager-down
    reason: a fault had stopped or frozen Patroni there
    when:
      - {log: fault, node: subject, at: end, match: '^process_(kill|pause|stop) .*process=(manager|patroni)'}
  - id: nofailover
    reason: it is tagged nofailover, or has a failover_priority of 0
    remedy: Unless that is intended, remove the tag nofailover from {node}, or raise failover_priority above 0.
    risk: Leave a delayed standby as it is. A node that may be promoted must be able to carry the primary's load.
    when:
      - {log: patroni, node: subject, at: second-half, match: 'because I am not allowed to promote'}
  - id: watchdog
    reason: Patroni requires a watchdog and could not use the device there
    remedy: Check that {node} has the watchdog device, and that Patroni's user may write to it.
    risk: The device resets a primary's host if Patroni hangs there.
    when:
      - {log: patroni, node: subject, at: second-half, match: 'Watchdog device is not usable|Not promoting self because watchdog'}
  - id: pre-promote
    reason: its pre_promote script failed
    remedy: Find out why the pre_promote script failed on {node}. It has to work while the primary is unreachable.
    risk: If it fences the old primary, a script that always succeeds allows a split brain.
    when:
      - {log: patroni, node: subject, at: second-half, match: 'pre_promote script .* exited with -?[1-9]|after pre_promote script failure'}
  - id: lag
    reason: it lagged by more than maximum_lag_on_failover
    when:
      - {log: patroni, node: subject, at: second-half, match: 'My wal position exceeds maximum replication lag'}
  - id: timeline
    reason: it was on timeline {own}, and the cluster had reached timeline {newest}
    when:
      - {log: patroni, node: subject, at: second-half, match: 'My timeline (?P<own>\d+) is behind last known cluster timeline (?P<newest>\d+)'}
  - id: timeline-unknown
    reason: Patroni could not read its timeline over a replication connection, which check_timeline requires
    when:
      - {log: patroni, node: subject, match: 'Can not figure out my timeline'}
  - id: primary-alive
    reason: it could still reach {primary}, which was running as a primary
    when:
      - {log: patroni, node: subject, at: second-half, match: 'Primary \((?P<primary>[^)]+)\) is still alive'}
  - id: another-ahead
    reason: '{other} had more WAL'
    when:
      - {log: patroni, node: subject, at: second-half, match: 'Wal position of (?P<other>\S+) is ahead of my wal position'}
    unless:
      - {log: patroni, node: subject, at: second-half, match: 'Ignoring the former leader being ahead'}
  - id: priority
    reason: '{other} had the same WAL and a higher failover_priority'
    when:
      - {log: patroni, node: subject, at: second-half, match: 'INFO: (?P<other>\S+) has equally tolerable WAL position and priority'}
  # Patroni does not log this reason. The primary logs each change of the set.
  - id: not-synchronous
    reason: it was not in the synchronous set, so it may lack acknowledged commits
    when:
      - &lost-race {log: patroni, node: subject, at: second-half, match: 'because i am not the healthiest node'}
      - log: patroni
        at: latest
        match: '(Synchronous standby status assigned|Updating (?:synchronous privilege|/sync key) temporarily from .*) to \[(?P<without_node>.*)\]|Enabled synchronous replication'
    settings: {patroni.synchronous_mode|sync: 'on|strict'}
  - id: no-quorum
    reason: >-
      Patroni did not rate it the healthiest node. A request to another member failed, so it may have reached too few of
      the quorum's standbys
    when:
      - *lost-race
      - {log: patroni, node: subject, at: second-half, match: 'Request failed to \S+: GET'}
    settings: {patroni.synchronous_mode|sync: quorum}
  - id: no-dcs
    reason: it could not reach the DCS
    remedy: Make sure that {node} can reach a majority of the DCS without the primary's host.
    when:
      - {log: patroni, node: subject, at: second-half, match: 'INFO: DCS is not accessible|Error communicating with DCS'}
    unless: [*lost-race]
  - id: leader-key-held
    reason: it still saw {leader} as the holder of the leader key, so it did not try to take over
    when:
      - {log: patroni, node: subject, at: second-half, match: 'a secondary, and following a leader \((?P<leader>[^)]+)\)'}
    unless: [*lost-race]
  # A short outage may have only one round of the standby's loop, in its first half.
  - id: another-ahead
    reason: '{other} had more WAL'
    when:
      - {log: patroni, node: subject, match: 'Wal position of (?P<other>\S+) is ahead of my wal position'}
    unless:
      - {log: patroni, node: subject, match: 'Ignoring the former leader being ahead'}

rules:
  - id: pre-promote-cannot-run
    explains: [outage, no-failover]
    cause: Patroni on {host} could not run {script}, and gave up its promotion when pre_promote failed; {outcome}.
    when:
      - {log: patroni, node: other, match: 'pre.promote script fail'}
      - {log: patroni, node: other, match: "Failed to execute \\['(?P<script>[^']+)"}
    remedy:
      - text: Check that {script} and its interpreter exist on {host}, and that Patroni's user may execute them.
        risk: If it fences the old primary, a script that always succeeds allows a split brain.

  - &leader-key-overwritten
    id: leader-key-overwritten
    explains: [lost-writes, two-writers, node-behind]
    settings: {version.Patroni: '2\..*|3\.0\.[012]'}
    cause: >-
      The new primary lost the leader key and demoted itself, although no fault hit it. The former primary may have
      taken the key back: before 3.0.3, Patroni renews it in etcd3 without checking who holds it.
    when:
      - {log: patroni, node: subject, at: until-end, match: 'promoted self to leader by acquiring session lock'}
      - {log: patroni, node: subject, at: until-end, match: 'demoting self because I do not have the lock and I was a leader'}
      - {log: fault, node: other, at: until-end, match: '^(net_partition|host_frozen|process_pause)'}
    unless:
      - {log: fault, node: subject, at: until-end, match: '.'}
    remedy:
      - text: Upgrade to Patroni 3.0.3 or later.
        risk: Restarting Patroni on the primary takes a switchover.
    permanent: true

  # The same, for a finding about the former primary.
  - <<: *leader-key-overwritten
    id: leader-key-taken-back
    explains: [lost-writes, two-writers, outage, no-failover]
    when:
      - {log: patroni, node: other, at: until-end, match: 'promoted self to leader by acquiring session lock'}
      - {log: patroni, node: other, at: until-end, match: 'demoting self because I do not have the lock and I was a leader'}
      - {log: fault, node: subject, at: until-end, match: '^(net_partition|host_frozen|process_pause)'}
    unless:
      - {log: fault, node: other, at: until-end, match: '.'}

  - id: disk-full-restarted-in-place
    explains: [outage, no-failover]
    facts: [same-primary, no-primary]
    cause: >-
      The disk of {node} was full, so PostgreSQL crashed, and Patroni tried to restart it in place instead of failing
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
    remedy: &free-space
      - text: Add disk space, find out what filled the disk, and alert on low space. Never delete files from pg_wal.
        risk: none
      - &fail-over-at-once
        text: >-
          If a restart takes too long, set patroni.primary_start_timeout to 0 to fail over as soon as PostgreSQL stops.
        risk: >-
          Every crash then causes a failover. With asynchronous replication, that loses commits that a restart would
          have kept.
        unless: {patroni.primary_start_timeout: '0', count.nodes: '1'}
    permanent: true

  - id: disk-full-restarted-in-place
    explains: [outage, failover]
    facts: [new-primary]
    cause: The disk of {node} was full, so PostgreSQL crashed, and Patroni first tried to restart it in place; {outcome}.
    when: [*disk-full, *restart]
    quote:
      - {log: patroni, node: subject, match: 'removed leader key after trying and failing to start postgres'}
      - {log: patroni, node: other, match: 'promoted self to leader'}
    remedy: *free-space
    permanent: true

  - id: leader-key-renewed-after-reset
    explains: [outage]
    facts: [same-primary, new-primary]
    cause: >-
      The watchdog reset {node} after {silence}, and etcd elected a new leader. A new leader renews every lease, so the
      standbys may have waited for the whole ttl again; {outcome}.
    when:
      - &was-reset {log: watchdog, node: subject, match: &no-keepalive 'no keepalive for (?P<silence>\S+ s)'}
      - {log: etcd, node: other, match: 'became leader at term'}
      - {log: fault, node: subject, match: '^process_.*process=(manager|patroni)'}
    remedy:
      - text: Lower patroni.ttl. If etcd shares its hosts with PostgreSQL, you can instead move it to hosts of its own.
        lowers: [ttl]
        risk: With a lower ttl, a shorter stall causes a failover.

  - id: watchdog-reset
    explains: [outage, no-failover]
    facts: [same-primary, no-primary]
    cause: &reset The watchdog reset {node}, because Patroni had sent it no keepalive for {silence}; {outcome}.
    when:
      - *was-reset
    unless:
      - {log: patroni, node: other, at: second-half, match: 'exceeds maximum replication lag'}
      - {log: patroni, node: other, lasting: true, match: 'not the healthiest node|not allowed to promote'}
    quote: &held-up
      - {log: patroni, node: subject, at: until-end, match: 'Request to server \S+ failed|Error communicating with DCS'}
    remedy: &keepalive
      - text: >-
          If Patroni was waiting for the DCS, raise patroni.ttl or lower patroni.retry_timeout, so that it can demote
          the primary before the watchdog expires.
        raises: [ttl]
        lowers: [retry_timeout]
        risk: >-
          A higher ttl makes every failover slower. With a lower retry_timeout, a shorter DCS outage demotes the
          primary.

  - id: watchdog-reset
    explains: [outage]
    facts: [slow-route]
    cause: Although {outcome}, the watchdog reset {host} after {silence} without a keepalive from Patroni.
    when:
      - {log: watchdog, node: other, match: *no-keepalive}
    remedy: *keepalive

  - id: lag-limit
    explains: [outage, no-failover]
    facts: [primary-stayed, same-primary, no-primary]
    cause: >-
      No standby was promoted. At least one was ineligible, because it lagged behind {node} by more than
      maximum_lag_on_failover.
    when:
      - {log: patroni, node: other, at: second-half, match: 'My wal position exceeds maximum replication lag'}
    quote: &not-healthiest
      - {log: patroni, node: other, match: 'not the healthiest node'}
    remedy:
      - text: Find out why the standbys lag. Raise patroni.maximum_lag_on_failover only if that lag is normal.
        risk: With asynchronous replication, a higher limit lets a failover lose more data.

  - id: dcs-quota-exceeded
    explains: [outage, no-failover, node-behind]
    cause: >-
      etcd reached its storage quota and rejected Patroni's writes. No node can acquire the leader key while that lasts.
    when:
      - {log: patroni, at: until-end, match: 'database space exceeded'}
    remedy:
      - text: Compact and defragment etcd, or raise etcd.quota-backend-bytes; then disarm the NOSPACE alarm.
        risk: >-
          Compaction discards old revisions. A member is unavailable during its defragmentation or restart, so do one at
          a time.
    permanent: true

  # Consul ends the sessions of an agent that has left or failed, long before Patroni's retry_timeout is over.
  - &consul-agent-down
    id: consul-agent-down
    explains: [lost-writes]
    cause: >-
      Patroni on {node} could not connect to Consul, and the leader key was gone while {node} still ran as a primary. It
      acknowledged commits without waiting for a standby; {outcome}.
    when:
      - &no-agent {log: patroni, node: subject, match: 'Retry got exception: .*/v1/kv/.*NewConnectionError'}
      - &key-released {log: patroni, node: other, match: 'Primary \((?P<node>[^)]+)\) is still alive'}
      - {log: finding, match: 'cause: async\b'}
    quote: &agent-ended
      - {log: systemd, node: subject, at: until-end, match: '(consul|etcd)\S*\.service is (failed|inactive)'}
    remedy:
      - text: Turn on Patroni's synchronous_mode (sync=on in Outlast), so that such commits wait instead.
        risk: No failover happens if the primary and its synchronous standby both fail.
        unless: {patroni.synchronous_mode|sync: 'on|strict|quorum'}
      - &switch-over-first
        text: >-
          Switch over before you stop or restart Consul on the primary's host. An agent that leaves releases the leader
          key at once.
        risk: The switchover interrupts writes.
    changes: [sync]
    permanent: true

  - id: consul-agent-down
    explains: [outage, no-failover]
    facts: [same-primary, no-primary]
    cause: >-
      Patroni on {node} could not connect to Consul, and {node} stopped serving as the primary. A standby declined to
      take over, because {node} still answered and had more WAL; {outcome}.
    when:
      - *no-agent
      - {log: patroni, node: other, match: 'Wal position of (?P<node>\S+) is ahead of my wal position'}
    quote: *agent-ended
    changes: [failsafe_mode]
    remedy: &failsafe
      - text: >-
          Set patroni.failsafe_mode to true, so that the primary keeps running as long as it can reach all other
          members.
        risk: The primary still demotes itself if any member is unreachable during a DCS outage.
        unless: {patroni.failsafe_mode: 'on'}

  - <<: *consul-agent-down
    explains: [outage, failover]
    cause: >-
      Patroni on {node} could not connect to Consul, and the leader key was gone. A standby declined to take over while
      {node} still ran as a primary; {outcome}.
    when: [*no-agent, *key-released]
    remedy: [*switch-over-first]
    changes: []
    permanent: false

  - id: exited-without-dcs
    explains: [node-behind]
    cause: Patroni on {node} exited because etcd had no quorum when it started, and systemd did not start it again.
    when:
      - {log: patroni, node: subject, at: until-end, match: 'EtcdConnectionFailed: No more machines in the cluster'}
      - {log: patroni, node: subject, at: until-end, match: 'in create_lease'}
      - {log: systemd, node: subject, at: until-end, match: '^patroni\S*\.service is failed \(status 1\)'}
    unless:
      - {log: patroni, node: subject, at: second-half, match: 'Lock owner|no action'}
    remedy:
      - text: Set Restart=on-failure in Patroni's unit.
        risk: If Patroni keeps crashing, it is started again up to its unit's start limit.
    permanent: true

  - id: standby-without-dcs
    explains: [node-behind]
    cause: Patroni on {node} could not reach the DCS, from which it learns which primary to follow.
    when:
      - {log: patroni, node: subject, at: second-half, lasting: true, match: 'INFO: DCS is not accessible'}
    unless:
      - {log: patroni, node: subject, at: second-half, match: 'following (a|new) '}
    quote: *agent-ended
    remedy:
      - text: Restore its access to the DCS. If it uses an agent on its own host, check that the agent is running.
        risk: none
    fallback: true

  - id: failsafe-call-failed
    explains: [outage, failover]
    cause: >-
      {node} lost its connection to the DCS and demoted itself despite failsafe_mode, because its failsafe request to
      {member} failed.
    when:
      - {log: patroni, node: subject, match: 'Request failed to (?P<member>\S+): POST \S+/failsafe'}
      - &demotion {log: patroni, node: subject, at: start, match: &demoted 'demot(ing|ed) self because (DCS is not accessible|failed to update leader lock)'}
    quote: &dcs-error
      - {log: patroni, node: subject, match: 'Error communicating with DCS|failed to update leader lock'}
    remedy:
      - text: >-
          failsafe_mode requires a response from every member. Check that {member} is up, and that {node} can reach its
          REST API. To ride out a short loss of the DCS, raise patroni.ttl and patroni.retry_timeout.
        raises: [ttl, retry_timeout]
        risk: &slower-failover A real failure then causes a longer outage.

  - id: failsafe-call-refused
    explains: [outage, failover]
    cause: >-
      {node} lost its connection to the DCS and demoted itself despite failsafe_mode, because {member} refused its
      failsafe request: {answer}.
    when:
      - {log: patroni, node: subject, match: 'Got response from (?P<member>\S+) \S+/failsafe: (?!Accepted)(?P<answer>.+)'}
      - *demotion
    quote: *dcs-error
    remedy:
      - text: Let each node's REST API accept the other nodes. Check its allowlist, password and client certificates.
        risk: A host that may call the REST API can also restart the node.

  - id: demoted-on-dcs-loss
    explains: [outage]
    cause: '{node} could not renew its leader key in the DCS and demoted itself; {outcome}.'
    when: [*demotion]
    quote:
      - {log: patroni, node: subject, match: 'Error communicating with DCS|failed to update leader lock'}
      - {log: fault, node: dcs, at: second-half, timer: true, match: '.'}
    remedy: *failsafe

  - id: demoted-on-dcs-loss
    explains: [failover]
    cause: '{node} could not renew its leader key in the DCS and demoted itself; {outcome}.'
    when:
      - {log: patroni, node: subject, match: *demoted}
    quote: *dcs-error
    remedy: *failsafe

  # With the v3 API, Patroni keeps using its cached view of the cluster, and does not report the DCS as inaccessible.
  - id: dcs-quorum-lost-with-primary
    explains: [outage, no-failover]
    facts: [same-primary, new-primary, no-primary]
    cause: etcd lost its quorum together with {node}, which runs one of its members, so no standby could take over; {outcome}.
    when:
      - {log: etcd, node: other, at: second-half, lasting: true, match: 'is starting a new election'}
      - {log: fault, node: subject, lasting: true, timer: true, match: '^(host_|net_partition|power_loss)'}
      - {log: fault, node: dcs, match: '.'}
    unless:
      - {log: fault, node: other, match: '.'}
      - *lost-race # the leader key expired, which takes a quorum
    remedy:
      - text: Check that etcd has an odd number of healthy voting members, at least three, each on a different host.
        risk: Adding a member changes the quorum and can stop the DCS. Add one at a time, as a learner.

  - id: dcs-down
    explains: [outage, no-failover]
    facts: [same-primary, new-primary, no-primary]
    cause: No standby could take over from {node} while the DCS was unreachable; {outcome}.
    when:
      - {log: patroni, node: other, lasting: true, match: 'INFO: DCS is not accessible'}
      - {log: fault, node: dcs, lasting: true, timer: true, match: '.'}
    remedy:
      - text: Run three or five DCS members.
        risk: Adding a member changes the quorum and can stop the DCS. Add one at a time, as a learner in etcd.
        unless: {count.dcs: '[3-9]|\d\d+'}
      - text: Make sure that no single failure can take out a majority of the DCS members.
        risk: none

  - id: switchover-without-quorum
    explains: [outage]
    settings: {patroni.synchronous_mode|sync: quorum}
    cause: >-
      {node} stepped down for a switchover, but requests between the members kept failing, and a standby declined to
      take over. It may have reached too few other standbys to form a quorum; {outcome}.
    when:
      - {log: patroni, at: until-end, match: 'received switchover request with .* candidate=None'}
      - {log: patroni, node: subject, at: start, match: 'switchover: demoting myself'}
      - {log: patroni, node: other, at: second-half, lasting: true, match: 'Request failed to '}
      - {log: patroni, node: other, at: second-half, match: 'following a different leader because i am not the healthiest node'}
    remedy:
      - text: Before a switchover, check that every standby is up and can reach the REST API of the others.
        risk: none
    permanent: true

  - id: watchdog-unusable
    explains: [outage, no-failover]
    facts: [same-primary, no-primary]
    cause: A standby was not promoted, because Patroni requires a watchdog and could not use the device there.
    when:
      - {log: patroni, node: other, at: second-half, match: 'Watchdog device is not usable'}
    remedy:
      - text: >-
          On every node that may be promoted, check that the device exists after each boot, and that Patroni's user may
          write to it.
        risk: The watchdog resets the primary's host if Patroni hangs there.
    permanent: true

  - id: no-synchronous-candidate
    explains: [outage, no-failover]
    facts: [same-primary, no-primary]
    settings: {patroni.synchronous_mode|sync: 'on|strict|quorum'}
    cause: >-
      No standby was promoted. A fault had hit another node besides {node}, and Patroni did not rate {host} the
      healthiest node. In synchronous mode, that may mean that no remaining standby was known to have every commit.
    when:
      - {log: patroni, node: other, at: second-half, match: 'following a different leader because i am not the healthiest node'}
      - {log: fault, node: other, at: second-half, timer: true, match: '^(host_|process_|net_partition|power_loss|stop_all)'}
    unless:
      - {log: patroni, node: other, match: 'is still alive|is ahead of my wal position|My timeline \d+ is behind|Watchdog device'}
    remedy:
      - text: Raise patroni.synchronous_node_count, so that a second standby is eligible for promotion.
        risk: &more-standbys Writes stall whenever fewer standbys respond than commits wait for.
        settings: {patroni.synchronous_node_count: '1'}
        unless: {count.nodes: '[12]'}

  - id: left-synchronous-set
    explains: [outage, no-failover]
    standbys: [not-synchronous, down, nofailover, no-dcs, manager-down]
    cause: >-
      No standby could take over from {node}. In synchronous mode, Patroni promotes only a member of the synchronous set,
      and no available standby was in it.
    when:
      - {log: patroni, node: other, at: second-half, match: 'because i am not the healthiest node'}
    remedy:
      - text: >-
          Alert when the cluster has no synchronous standby, because it then has no automatic failover. If {node} does
          not come back, make sure that it stays down, and promote a standby with patronictl failover.
        risk: That loses the commits that the primary acknowledged while the standby was out of the set.

  - id: replication-login-refused
    explains: [outage, no-failover]
    facts: [same-primary, no-primary]
    cause: >-
      No standby was promoted. Patroni on {host} could not read its timeline, which takes a replication login, and
      PostgreSQL refused a login: {reason}.
    when:
      - {log: patroni, node: other, match: 'Can not figure out my timeline'}
      - {log: postgresql, node: other, match: 'FATAL: +(?P<reason>password authentication failed for user "[^"]*")'}
    remedy:
      - text: >-
          Check that every node, including the primary, has the current password of the replication role. After a
          change, reload the program that reads it.
        risk: none
    permanent: true

  - id: timeline-behind
    explains: [outage, no-failover]
    facts: [same-primary, no-primary]
    cause: No standby was promoted. At least one was ineligible, because it was on an older timeline than the cluster.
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
    remedy:
      - text: Free space on its disk and reseed the node, because a failed pg_rewind can leave its data unusable.
        risk: &discards Commits that exist only on this node are lost for good, so copy its data directory first.
    permanent: true

  - id: socket-in-data-directory
    explains: [node-behind]
    cause: '{node} had diverged from the new primary, and pg_rewind failed on the Unix socket in the data directory.'
    when:
      - {log: patroni, node: subject, at: until-end, match: 'pg_rewind: (error|fatal): .*\.s\.PGSQL\.\d+"'}
    unless: *repaired
    quote: *diverged
    remedy:
      - text: Set unix_socket_directories to a directory outside the data directory, and reseed the node.
        risk: *discards
    permanent: true

  - id: rewind-login-rejected
    explains: [node-behind]
    cause: &login-rejected 'Patroni could not rewind {node}, because the new primary rejected the login for pg_rewind: {error}.'
    when:
      - &leader-check {log: patroni, node: subject, at: second-half, match: 'Exception when working with leader'}
      - log: patroni
        node: subject
        at: second-half
        match: &login-error 'OperationalError: .*FATAL: +(?P<error>.*(pg_hba\.conf|authentication failed|not permitted to log in|permission denied).*)'
    unless: *repaired
    quote: *diverged
    remedy: &admit-rewind
      - text: >-
          Check that this role may log in from the other nodes: its password, its privileges, and an entry in pg_hba
          before any that rejects it.
        risk: Patroni then rewinds the node, and commits that exist only there are lost for good.
    permanent: true

  # Where both programs share one output, that line is filed under PostgreSQL's log, because it quotes the server.
  - id: rewind-login-rejected
    explains: [node-behind]
    cause: *login-rejected
    when:
      - *leader-check
      - {log: postgresql, node: subject, at: second-half, match: *login-error}
    unless: *repaired
    quote: *diverged
    remedy: *admit-rewind
    permanent: true

  - id: rewind-not-permitted
    explains: [node-behind]
    cause: '{node} had diverged from the new primary, and the role for pg_rewind is not allowed to execute {function}.'
    when:
      - {log: patroni, node: subject, at: until-end, match: 'Failed to rewind from healthy primary'}
      - log: postgresql
        node: other
        at: until-end
        match: 'permission denied for function (?P<function>pg_read_binary_file|pg_ls_dir|pg_stat_file)'
    unless: *repaired
    quote: *diverged
    remedy:
      - text: Grant that role EXECUTE on pg_ls_dir, pg_stat_file and pg_read_binary_file, and restart Patroni on {node}.
        risk: >-
          The role can then read every file in the data directory. Patroni rewinds the node, and commits that exist only
          there are lost for good.
    permanent: true

  - id: rewind-failed
    explains: [node-behind]
    cause: '{node} had diverged from the new primary, and pg_rewind failed: {error}.'
    when:
      - {log: patroni, node: subject, at: until-end, match: 'pg_rewind: (error|fatal): (?P<error>.*)'}
      - {log: patroni, node: subject, at: until-end, match: 'Failed to rewind from healthy primary'}
    unless: *repaired
    quote: *diverged
    remedy:
      - text: Fix the error that pg_rewind reported. If WAL was missing, raise wal_keep_size.
        risk: &fills-disk Retained WAL can fill the primary's disk.
      - text: >-
          As a last resort, set patroni.postgresql.remove_data_directory_on_rewind_failure to true, so that Patroni
          reseeds the node.
        risk: >-
          Patroni then erases the data directory without asking. Commits that exist only on that node are lost for good.
        unless: {patroni.postgresql.remove_data_directory_on_rewind_failure: 'on'}
    permanent: true

  - id: old-timeline-from-archive
    explains: [node-behind]
    cause: >-
      The standby {node} has WAL that the new timeline lacks, and Patroni did not rewind it. Its restore_command had
      fetched WAL, possibly some that the former primary archived after the failover.
    when:
      - {log: postgresql, node: subject, at: until-end, match: 'restored log file "[0-9A-F]{24}" from archive'}
      - {log: postgresql, node: subject, at: until-end, match: 'forked off current database system timeline'}
      - {log: patroni, node: subject, at: until-end, match: 'following (new|a different) leader'}
    unless:
      - {log: patroni, node: subject, at: until-end, match: 'running pg_rewind|reinitializing due to diverged timelines'}
    remedy:
      - text: >-
          Reseed the node. To make this rarer, lower wal_retrieve_retry_interval, for which a standby waits before it
          looks for the new timeline again.
        risk: >-
          Reseeding erases the node's data, so copy it first. With a lower interval, a standby that cannot stream runs
          restore_command and reconnects more often.
    permanent: true
    permanent_after_s: 3

  - id: member-slot-dropped
    explains: [node-behind, stale-reads]
    cause: >-
      Patroni dropped the replication slot of {node} while that member was absent, and the primary has removed WAL that
      {node} still needs.
    when:
      - {log: patroni, node: other, at: until-end, match: "Trying to drop unknown replication slot '(?P<node>[^']+)'"}
      - {log: patroni, node: other, at: until-end, match: "Dropped replication slot '(?P<node>[^']+)'"}
      - {log: postgresql, node: subject, at: second-half, match: 'requested WAL segment \w+ has already been removed'}
    remedy:
      - text: >-
          Raise patroni.member_slots_ttl (Patroni 4 and later) above the longest time for which a member may be absent.
          Rebuild this node from a base backup.
        risk: Retained WAL can fill the primary's disk. A rebuild erases the node's data, so check the primary's first.
    permanent: true

  - id: stale-primary-took-lock
    explains: [two-writers, lost-writes]
    facts: [old-primary-returned]
    cause: >-
      After a freeze of {host}, a former primary acquired the leader key on its old timeline, although another node had
      been promoted in the meantime.
    when:
      - {log: fault, at: until-end, match: '^host_frozen'}
    quote:
      - {log: patroni, at: until-end, match: 'promoted self to leader'}
      - {log: patroni, match: 'acquired session lock as a leader'}
    permanent: true

  - id: manager-down-without-watchdog
    explains: [two-writers, lost-writes]
    facts: [late-writes]
    settings: {watchdog: 'off|'}
    cause: Patroni on {node} was down and no watchdog fenced the node, so it kept accepting writes after {outcome}.
    when:
      - &manager-down {log: fault, node: subject, match: '^process_(kill|pause) .*process=(manager|patroni)'}
    quote:
      - &promotion {log: patroni, node: other, match: &promoted 'promoted self to leader by acquiring session lock'}
    remedy:
      - text: >-
          Enable the watchdog (watchdog=on in Outlast). Give Patroni a watchdog device that survives a reboot. Then set
          watchdog.mode to required and restart Patroni on each standby, switch over, and do the same on the old
          primary.
        risk: &watchdog >-
          Do not just reload Patroni: that can demote the primary and leave no node that can be promoted. The switchover
          interrupts writes.
        unless: {watchdog: 'on'}
      - text: A failover can still lose commits unless synchronous_mode is on too (sync=on).
        risk: &sync No failover happens if the primary and its synchronous standby both fail.
        unless: {patroni.synchronous_mode|sync: 'on|strict|quorum'}
    permanent: true

  - id: woke-as-primary
    explains: [two-writers]
    facts: [new-primary]
    cause: >-
      {node} was frozen when {outcome}. After it resumed, it accepted writes on its old timeline.
    when:
      - {log: fault, node: subject, at: start, match: '^host_frozen'}
    quote: [*promotion]
    remedy:
      - text: >-
          Turn on Patroni's synchronous_mode (sync=on in Outlast), so that the old primary cannot acknowledge commits.
        risk: *sync
        unless: {patroni.synchronous_mode|sync: 'on|strict|quorum'}
      - text: Set synchronous_commit to on, so that commits wait for a standby.
        risk: Commits are slower, and stall while a required standby is unavailable.
        settings: {postgresql.synchronous_commit: 'off|local'}
    permanent: true

  - id: manager-down-without-watchdog
    explains: [outage]
    facts: [slow-route]
    settings: {watchdog: 'off|', route: 'libpq|'}
    cause: >-
      Patroni on {node} was down and no watchdog fenced the node. Although {outcome}, the outage went on; clients may
      have stayed connected to {node}.
    when: [*manager-down, *promotion]
    remedy:
      - text: >-
          Enable the watchdog (watchdog=on in Outlast). Give Patroni a watchdog device that survives a reboot. Then set
          watchdog.mode to required and restart Patroni on each standby, switch over, and do the same on the old
          primary.
        risk: *watchdog
        unless: {watchdog: 'on'}
    permanent: true

  - id: maintenance-mode
    explains: [outage, no-failover]
    cause: Patroni is paused (maintenance mode), so it does not fail over; {outcome}.
    when:
      - {log: patroni, node: other, match: 'PAUSE: no action\. I am \([^)]*\)$'}
    unless:
      - *promotion
    remedy:
      - text: Run patronictl resume once the maintenance has ended.
        risk: Patroni then starts, promotes or demotes servers that were changed by hand.
    permanent: true

  - id: back-within-ttl
    explains: [outage, no-failover]
    facts: [same-primary]
    cause: '{node} was down or unresponsive, and may have recovered before its leader key expired; {outcome}.'
    when:
      - {log: fault, node: subject, at: second-half, timer: true, match: '^(host_|power_loss|process_pause)'}
    unless:
      - {log: patroni, node: other, match: 'not the healthiest node|DCS is not accessible|not allowed to promote'}
      - {log: fault, node: dcs, match: '.'}
      - {log: patroni, node: subject, match: 'acquiring session lock|acquired session lock'}
    remedy: &ttl
      - text: Lower patroni.ttl. It must be at least 20 s, and at least loop_wait + 2 × retry_timeout.
        lowers: [ttl]
        risk: A shorter stall then causes a failover, which can lose commits with asynchronous replication.
        unless: {patroni.ttl: '1?\d|20'}
    fallback: true

  - id: restarted-in-place
    explains: [outage, no-failover]
    facts: [same-primary]
    cause: PostgreSQL on {node} went down, and Patroni restarted it in place instead of failing over; {outcome}.
    when:
      - *restart
      - {log: postgresql, node: subject, at: second-half, match: 'database system is ready to accept (read-only )?connections'}
    quote: &crash
      - {log: postgresql, node: subject, match: 'PANIC: |was terminated by signal'}
      - {log: patroni, node: subject, match: 'Postgresql is not running'}
    remedy: &find-the-crash
      - text: Find out why PostgreSQL went down.
        risk: none
      - *fail-over-at-once
    fallback: true
    timer: patroni.loop_wait
    unless: &host-was-down
      - *was-reset
      - {log: fault, node: subject, at: second-half, match: '^(host_|power_loss)'}

  - id: restarted-in-place
    explains: [outage, no-failover]
    facts: [no-primary]
    cause: PostgreSQL on {node} went down, and Patroni tried to restart it in place instead of failing over; {outcome}.
    when:
      - {log: patroni, node: subject, at: second-half, match: *restarting}
    quote: *crash
    remedy: *find-the-crash
    fallback: true
    timer: patroni.loop_wait
    unless: *host-was-down

  # Patroni logs only the end of the script. Meanwhile it renews the leader key in every cycle.
  - id: slow-pre-promote
    explains: [outage]
    facts: [new-primary]
    cause: '{host} held the leader key, but waited for its pre_promote script {script}; {outcome}.'
    when:
      - {log: patroni, node: other, at: promotion, match: 'pre_promote script `(?P<script>[^` ]+)[^`]*` exited with 0'}
      - {log: patroni, node: other, lasting: true, timer: true, match: 'updated leader lock during promote'}
    remedy:
      - text: Find out what the script waits for, and give that step a timeout.
        risk: If the script fences the old primary, it must fail when that step times out.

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
      - {log: fault, node: other, at: second-half, match: '^process_.*process=(manager|patroni)'}
    quote:
      - &unreachable {log: patroni, node: other, match: 'Request failed to \S+: GET'}
    remedy: *ttl
    fallback: true
    timer: patroni.ttl

  # With log.level WARNING, only PostgreSQL logs the promotion. These faults leave no chance to release the key.
  - &quiet-ttl
    id: leader-key-ttl
    explains: [outage]
    facts: [new-primary]
    cause: >-
      The standbys had to wait for the leader key of {node} to expire. etcd elected a new leader meanwhile, which renewed
      every lease for a whole ttl; {outcome}.
    when:
      - &promote-request {log: postgresql, node: other, at: second-half, match: 'received promote request'}
      - &cut-off {log: fault, node: subject, match: '^(host_power_off|host_frozen|net_partition)'}
      - *unreachable
      - {log: etcd, node: other, at: first-quarter, match: 'became leader at term'}
    unless:
      - {log: patroni, match: 'INFO: '}
      - {log: patroni, node: other, at: second-half, match: 'Error communicating with DCS'}
      - {log: fault, node: other, match: '.'}
    remedy: *ttl
    fallback: true
    timer: patroni.ttl

  - <<: *quiet-ttl
    cause: The standbys had to wait for the leader key of {node} to expire; {outcome}.
    when: [*promote-request, *cut-off, *unreachable]

  - id: leader-key-expired
    explains: [failover]
    facts: [new-primary]
    cause: '{node} stopped renewing its leader key; {outcome}.'
    when: [*promotion, *gone]
    unless:
      - {log: patroni, node: subject, match: 'Leader key released|removed leader (key|lock)'}
    quote: [*unreachable]
    remedy:
      - text: Raise patroni.ttl and patroni.retry_timeout to ride out a short interruption.
        raises: [ttl, retry_timeout]
        risk: *slower-failover
    fallback: true

  - id: watchdog-reset
    explains: [outage, failover]
    cause: *reset
    when: [*was-reset]
    quote: *held-up
    remedy: *keepalive
    fallback: true

remedies:
  stale-node-promoted:
    - text: Set patroni.check_timeline to true, so that Patroni does not promote a node on an older timeline.
      risk: &stays-down The cluster then stays down until a node with the newest timeline is back.
      unless: {patroni.check_timeline: 'on'}
    - text: Patroni's synchronous_mode (sync=on in Outlast) prevents this too, and also the loss of the last commits.
      risk: *stays-down
      unless: {patroni.synchronous_mode|sync: 'on|strict|quorum'}
  connections-exhausted:
    - text: >-
        Find out what holds the connections. If PostgreSQL needs more, raise max_connections with patronictl
        edit-config. Patroni takes it only from the DCS, and ignores a value in postgresql.conf or ALTER SYSTEM.
      risk: >-
        Raising max_connections needs more memory and a restart. Do the standbys first: one with a lower value than
        the primary stops replaying WAL.
    - text: Or put a pooler in front of the server.
      risk: A single pooler is a new point of failure.
      unless: {route: 'pgbouncer|pgpool'}
  asynchronous-replication:
    - text: >-
        Turn on synchronous replication: set Patroni's synchronous_mode to true (sync=on in Outlast).
      risk: *sync
      unless: {patroni.synchronous_mode|sync: 'on|strict|quorum'}
    - text: To never fall back to asynchronous commits, set synchronous_mode_strict (sync=strict in Outlast).
      risk: &strict >-
        In strict mode, writes stop for as long as no standby is available.
        With two nodes, losing either stops writes.
      unless: {patroni.synchronous_mode_strict: 'on', sync: 'strict|quorum'}
    - text: To never fall back to asynchronous commits, set synchronous_mode_strict (sync_strict=on in Outlast).
      risk: *strict
      settings: {sync: quorum}
      unless: {patroni.synchronous_mode_strict: 'on'}
  synchronous-standby-wait-none-left:
    - text: Make sure that no single failure can stop or cut off all standbys.
      risk: none
    - text: >-
        synchronous_mode_strict blocks writes until a standby is back. Without it, they would resume on the primary
        alone, and a failover could lose them.
      risk: none
      settings: {patroni.synchronous_mode_strict: 'on'}
    - text: Lower wal_sender_timeout, so that the primary drops an unresponsive standby sooner.
      risk: &sender-timeout A wal_sender_timeout that is too short disconnects healthy standbys under load.
      unless: {patroni.synchronous_mode_strict: 'on', sync: strict}
  synchronous-standby-wait:
    - text: Lower wal_sender_timeout, so that the primary drops an unresponsive standby sooner.
      risk: *sender-timeout
    - text: >-
        Only if stalls matter more than data loss, set Patroni's synchronous_mode to quorum (sync=quorum in Outlast).
      risk: >-
        Patroni's quorum commit can lose committed writes, even with a watchdog (outlast drill quorum-stale-standby).
      unless: {patroni.synchronous_mode|sync: quorum, count.nodes: '[12]'}
  promoted-standby-lacked-commits:
    - text: >-
        Make commits wait for more standbys: raise Patroni's synchronous_node_count (sync_standbys in Outlast).
      risk: *more-standbys
      settings: {patroni.synchronous_node_count: '1'}
      unless: {count.nodes: '[12]'}
    - text: Make sure that the old primary is fenced before a standby is promoted.
      risk: If the fence fails, the failover has to wait for an operator.
  shutdown-waits-for-walsender:
    - text: Lower wal_sender_timeout.
      risk: *sender-timeout
    - text: Or set patroni.primary_stop_timeout.
      risk: >-
        After primary_stop_timeout, Patroni kills PostgreSQL, and a failover can lose commits that did not wait for a
        standby.
      settings: {patroni.primary_stop_timeout: '0', patroni.synchronous_mode|sync: 'on|strict|quorum'}
  timeline-forked:
    - text: Set patroni.postgresql.use_pg_rewind to true.
      risk: Patroni then rewinds without asking, so you cannot recover lost commits from the old primary.
      unless: {patroni.postgresql.use_pg_rewind: 'on', patroni.postgresql.remove_data_directory_on_diverged_timelines: 'on'}
    - text: Turn on wal_log_hints, which pg_rewind needs.
      risk: wal_log_hints needs a restart of each server, and increases the WAL volume.
      unless: {postgresql.wal_log_hints: 'on', checksums: 'on'}
    - text: Rewind this node, or rebuild it from a base backup.
      risk: *discards
  wal-removed:
    - text: Set patroni.postgresql.use_slots to true.
      risk: *fills-disk
      unless: {patroni.postgresql.use_slots: 'on'}
    - text: Raise wal_keep_size.
      risk: *fills-disk
    - text: A restore_command on the standbys would let them fetch removed WAL from an archive.
      risk: none
      unless: {backup: 'on', postgresql.restore_command: '.+'}
    - text: Rebuild this node from a base backup.
      risk: A rebuild erases the node's data, so check the primary's first.
  proxy-health-check-failed:
    - text: Raise haproxy.fall or haproxy.timeout_check. A check that queries Patroni fails whenever Patroni is down.
      risk: HAProxy then keeps sending writes to a failed or replaced primary for longer.
  replication-stalled:
    - text: Add a lag limit to the proxy's health check (haproxy.read_check=/replica?lag=1MB).
      risk: &empty-pool Reads fail if every standby lags, unless they can fall back to the primary.
      settings: {route: 'haproxy|pgbouncer'}
      unless: {haproxy.read_check: '.*lag=.*'}
    - text: Lower the lag limit in haproxy.read_check.
      risk: *empty-pool
      settings: {route: 'haproxy|pgbouncer', haproxy.read_check: '.*lag=.*'}
    - text: Send reads that must be current to the primary.
      risk: The primary takes more load.
