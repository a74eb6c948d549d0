# Each drill passes as written and fails when one setting is changed. See docs/concepts/track-record.md.
title: Common production incidents, each tested with and without the setting that prevents it
cases:
  - name: archive-hangs-control
    title: archive-hangs with postgresql.parameters.archive_command=sleep 3600
    drill: archive-hangs
    system: patroni
    settings: [postgresql.parameters.archive_command=sleep 3600]
    expected:
      checks: [recovery, replicas_equal]
      why: the old primary waits for its archiver and never shuts down
      must: true
  - name: damaged-page-read-control
    title: damaged-page-read with checksums=off
    drill: damaged-page-read
    system: patroni
    settings: [checksums=off]
    expected:
      checks: [set_full, replicas_equal]
      why: without checksums, the corrupted row is returned without an error
      must: true
  - name: dcs-slow-control
    title: dcs-slow with patroni.failsafe_mode=false
    drill: dcs-slow
    system: patroni
    settings: [patroni.failsafe_mode=false]
    expected:
      checks: [outage]
      why: a primary that cannot renew its lease demotes itself
      must: true
  - name: dns-down-control
    title: dns-down with hostnames=dns
    drill: dns-down
    system: patroni
    settings: [hostnames=dns]
    expected:
      checks: [outage]
      why: the standbys cannot resolve the primary's host name, so commits block
      must: true
  - name: last-node-waits-control
    title: last-node-waits on pg_auto_failover with timeline.0.heal=end
    drill: last-node-waits
    system: pg_auto_failover
    settings: [timeline.0.heal=end]
    expected:
      checks: [outage, leader_changes]
      why: the remaining node is stuck in the report_lsn state
      must: true
  - name: postmaster-oom-control
    title: postmaster-oom with postgresql.parameters.synchronous_commit=off
    drill: postmaster-oom
    system: patroni
    settings: [postgresql.parameters.synchronous_commit=off]
    expected:
      checks: [lost_writes]
      why: commits that were only in the WAL buffers are lost, even though the host stayed up
      must: true
  - name: primary-and-candidate-lost-control
    title: primary-and-candidate-lost with patroni.synchronous_node_count=1
    drill: primary-and-candidate-lost
    system: patroni
    settings: [patroni.synchronous_node_count=1]
    expected:
      checks: [outage, leader_changes]
      why: the surviving standby may be missing commits, so it is not promoted
      must: true
  - name: reader-blocks-commits-control
    title: reader-blocks-commits with postgresql.parameters.max_standby_streaming_delay=30s
    drill: reader-blocks-commits
    system: patroni
    settings: [postgresql.parameters.max_standby_streaming_delay=30s]
    expected:
      checks: [outage]
      why: commits wait for WAL replay, which a query on the standby is blocking
      must: true
  - name: reader-blocks-promotion-control
    title: reader-blocks-promotion with postgresql.parameters.max_standby_streaming_delay=-1
    drill: reader-blocks-promotion
    system: patroni
    settings: [postgresql.parameters.max_standby_streaming_delay=-1]
    expected:
      checks: [outage, leader_changes]
      why: promotion waits for WAL replay, which a query on the standby is blocking
      must: true
  - name: rewind-wal-gone-control
    title: rewind-wal-gone with patroni.postgresql.remove_data_directory_on_rewind_failure=false
    drill: rewind-wal-gone
    system: patroni
    settings: [patroni.postgresql.remove_data_directory_on_rewind_failure=false]
    expected:
      checks: [recovery, replicas_equal]
      why: pg_rewind fails, and the old primary stays on its own timeline
      must: true
  - name: standby-needs-old-wal-control
    title: standby-needs-old-wal with postgresql.parameters.max_slot_wal_keep_size=16MB
    drill: standby-needs-old-wal
    system: patroni
    settings: [postgresql.parameters.max_slot_wal_keep_size=16MB]
    expected:
      checks: [recovery, replicas_equal]
      why: the slot is invalidated, and the standby requests WAL that has been removed
      must: true
  - name: sync-standby-flaps-control
    title: sync-standby-flaps with sync=on
    drill: sync-standby-flaps
    system: patroni
    settings: [sync=on]
    expected:
      checks: [outage]
      why: commits block each time the only synchronous standby disconnects
      must: true
  - name: wal-disk-fills-control
    title: wal-disk-fills with postgresql.parameters.max_slot_wal_keep_size=-1
    drill: wal-disk-fills
    system: patroni
    settings: [postgresql.parameters.max_slot_wal_keep_size=-1]
    expected:
      checks: [outage, recovery, replicas_equal]
      why: the slot retains WAL until the primary panics; after a failover, pg_rewind may fail on the full disk
      must: true
