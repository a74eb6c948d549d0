# Rules for Patroni and its DCS. postgres/_review/model.py explains the format.
rollouts:
  patronictl: Make the change with patronictl edit-config.
  patroni bootstrap.dcs: A running cluster ignores bootstrap.dcs, so also make the change with patronictl edit-config.
  patroni bootstrap.pg_hba: In a running cluster, also change pg_hba.conf on every node and reload PostgreSQL.
  patroni bootstrap: This affects only a new cluster.
  patroni watchdog: >-
    Do not reload Patroni, because that can demote the primary. Restart it on the standbys, switch over, and restart it
    on the former primary.
  patroni: Then run patronictl reload.
  etcd: Then restart the members, one at a time.
  vip-manager: Then restart vip-manager.
rules:
  # Keys
  patroni-unknown-key:
    severity: warning
    rollout: ""
    summary: "{key} is not a known setting"
    consequence: Patroni ignores settings that neither it nor PostgreSQL knows.
    correction: Correct or remove it.
  patroni-misplaced-key:
    severity: error
    summary: "{wrong} is in the wrong section or wrongly indented"
    consequence: Patroni ignores it there.
    correction: Move it to {key}.
  patroni-newer-setting:
    severity: error
    summary: "Patroni {version} ignores {setting}"
    consequence: "{effect}"
    correction: "{step}"
  patroni-overwrites-leader-key:
    severity: warning
    rollout: ""
    summary: With etcd3, Patroni {version} renews the leader key without checking who holds it
    consequence: >-
      A primary that returns from a partition or a freeze just after a failover can take the key back. The commits on
      its successor are then lost, even in synchronous mode.
    correction: Upgrade to Patroni 3.0.3 or later.
  patroni-needs-upgrade:
    severity: error
    rollout: ""
    summary: "Patroni {version} ignores {setting}"
    consequence: "{effect}"
    correction: "{step}"
  patroni-missing-key:
    severity: warning
    rollout: ""
    summary: "{key} is not set"
    consequence: Patroni does not start unless an environment variable sets it.
    correction: Add it.
  patroni-variables:
    severity: note
    rollout: ""
    summary: PATRONI_* variables override settings of this file
    consequence: Those settings were not checked.
  patroni-quoted-tag:
    severity: error
    summary: "{key} has false in quotes"
    consequence: Patroni takes any text for true, so it excludes this node.
    correction: Remove the quotes.

  # Across nodes
  patroni-scope:
    severity: error
    across: true
    adopt: true
    rollout: Then restart Patroni. If the node has data of its own, save that and run patronictl reinit.
    summary: "{key} differs from that in {other}"
    consequence: This node forms a separate cluster with its own primary.
    correction: Use the same value on all nodes.
  patroni-login:
    severity: error
    across: true
    summary: "{key} differs from that in {other}"
    consequence: The nodes log in to each other with these credentials, so one of them is refused.
    correction: Use the same credentials on all nodes.
  patroni-version:
    severity: error
    across: true
    restart: true
    summary: "{key} names another major version than in {other}"
    consequence: Streaming replication does not work between major versions.
    correction: Install the same version on all nodes.
  patroni-seeds-differ:
    severity: warning
    summary: "{key} differs from that in {other}"
    consequence: The node that starts first decides the value for the whole cluster.
    correction: Use the same value on all nodes.
  patroni-shared-address:
    severity: error
    summary: "{key} is {value}, as in {other}"
    consequence: Connections that are meant for one node reach the other.
    correction: Use each node's own address.
  patroni-connect-address:
    severity: error
    summary: "{key} is {value}, so the node advertises a local address"
    consequence: Nodes on other hosts connect to themselves instead of this node.
    correction: Set it to an address that the other nodes can reach.
  patroni-address-mismatch:
    severity: error
    summary: "{key} is {value}, but listen is {listen}"
    consequence: The other nodes connect to an address on which this node does not listen.
    correction: Make the two agree.
  patroni-own-login:
    severity: error
    summary: pg_hba does not admit the superuser from {host}
    consequence: Patroni cannot connect to its own PostgreSQL.
    correction: Add a rule for that login.
  patroni-own-replication:
    severity: warning
    summary: pg_hba does not admit Patroni's own replication connection from {host}
    consequence: Patroni cannot read a running standby's timeline, so it can miss that a rewind is needed.
    correction: Add a replication rule for {host}.

  # Failover
  patroni-paused:
    severity: error
    in: patroni
    when: {pause: on|1}
    set: false
    rollout: In a running cluster, run patronictl resume.
    summary: pause is on
    consequence: Patroni does not fail over.
    correction: Set pause to false.
  patroni-standby-cluster:
    severity: warning
    in: patroni
    when: {standby_cluster: .*(host|port|restore_command).*}
    summary: standby_cluster is set
    consequence: No node accepts writes.
    correction: Remove the section unless this cluster is meant to follow another.
  patroni-timing:
    severity: warning
    summary: Patroni does not accept ttl {asked[ttl]} with loop_wait {asked[loop_wait]} and retry_timeout {asked[retry_timeout]}
    consequence: It runs with {setting} {used} instead.
    correction: Keep loop_wait + 2 × retry_timeout within ttl, with ttl at least 20 and retry_timeout at least 3.
  patroni-timing-unit:
    severity: error
    summary: "{key} is {value}, which is not a plain number"
    consequence: Patroni cannot apply the dynamic configuration.
    correction: Give the seconds without a unit.
  patroni-long-ttl:
    severity: warning
    in: patroni
    when: {ttl: '[6-9]\d|\d{3,}'}
    summary: ttl is {value}
    consequence: A failover starts up to {value} s after the primary's host fails.
    correction: Lower ttl to 30 or 20.
  patroni-start-timeout:
    severity: warning
    in: patroni
    when: {primary_start_timeout: &long '(?!300$)[3-9]\d\d|\d{4,}'}
    summary: primary_start_timeout is {value}
    consequence: Patroni waits that many seconds for a crashed primary before it fails over.
    correction: Lower it to the downtime that you can accept.
  patroni-master-timeout:
    severity: warning
    in: patroni
    when: {master_start_timeout: *long, primary_start_timeout: ""}
    summary: master_start_timeout is {value}
    consequence: Patroni waits that many seconds for a crashed primary before it fails over.
    correction: Lower it to the downtime that you can accept.
  patroni-small-lag:
    severity: warning
    in: patroni
    when: {maximum_lag_on_failover: '-\d+|\d{1,4}'}
    summary: maximum_lag_on_failover is only {value} bytes
    consequence: If the primary dies with unreplicated WAL, no standby may be promoted.
    correction: Use the default, 1048576.
  patroni-large-lag:
    severity: warning
    in: patroni
    when: {maximum_lag_on_failover: '\d{9,}', sync: "off"}
    summary: maximum_lag_on_failover is {value} bytes
    consequence: A failover can lose that much WAL.
    correction: Use the default, 1048576.
  patroni-lag-unit:
    severity: warning
    in: patroni
    when: {maximum_lag_on_failover: '\d+ *[kmg]b?'}
    summary: "{key} is {value}"
    consequence: Patroni accepts no unit here, and uses 1048576 instead.
    correction: Give the value in bytes.
  patroni-sync-lag:
    severity: warning
    in: patroni
    when: {maximum_lag_on_syncnode: '[1-9]\d{0,3}', sync: "on"}
    summary: "{key} is only {value} bytes"
    consequence: Under load, Patroni keeps replacing the synchronous standby.
    correction: Remove the setting.
  patroni-no-password:
    severity: warning
    summary: "{key} is not set, but pg_hba asks for a password"
    consequence: This node cannot log in to the others, unless the password comes from elsewhere.
    correction: Set the password.
  patroni-allowlist:
    severity: warning
    summary: restapi.allowlist does not include {host}
    consequence: That node's requests for failsafe_mode or a switchover are refused.
    correction: List every node.
  patroni-pre-promote:
    severity: error
    in: patroni
    when: {postgresql.pre_promote: '\S*/false', may_lead: "on"}
    summary: pre_promote always fails
    consequence: This node cancels every promotion.
    correction: Correct or remove the command.
  patroni-delayed:
    severity: warning
    in: patroni
    when: {postgresql.recovery_conf.recovery_min_apply_delay: "[1-9].*", may_lead: "on"}
    summary: recovery_min_apply_delay is {value} on a node that can be promoted
    consequence: It must replay its backlog before it can take writes.
    correction: Remove the delay, or set the tags nofailover and nosync.
  patroni-nostream:
    severity: warning
    in: patroni
    when: {tags.nostream: on|1}
    summary: The tag nostream is on
    consequence: This node gets WAL only through restore_command, so it lags and is never synchronous.
    correction: Remove the tag unless that is intended.
  patroni-cascade:
    severity: warning
    in: patroni
    when: {tags.replicatefrom: .+, sync: "on", may_lead: "on"}
    summary: The tag replicatefrom is {value}
    consequence: While this node follows a standby, it is not synchronous and cannot be promoted.
    correction: Remove the tag unless that is intended.
  patroni-no-failsafe:
    severity: warning
    in: patroni
    when: {failsafe_mode: "!on|1"}
    summary: failsafe_mode is {value}
    consequence: A healthy primary demotes itself when the DCS is down or slow (drill dcs-slow).
    correction: Set failsafe_mode to true.
  patroni-watchdog:
    severity: warning
    in: patroni
    when: {watchdog.mode: "!required?"}
    summary: watchdog.mode is {value}, so a node can be the primary without a watchdog
    consequence: If Patroni dies or hangs there, PostgreSQL keeps running as a second primary.
    correction: Give each host a watchdog device, and set the mode to required.
  patroni-watchdog-margin:
    severity: error
    summary: "{key} is {value}, which makes the watchdog's timeout shorter than loop_wait"
    consequence: Patroni does not use the watchdog. If one is required, the node cannot be the primary.
    correction: Set safety_margin to 5.
  patroni-watchdog-device:
    severity: warning
    in: patroni
    when: {watchdog.device: '!|/dev/watchdog\d*', watchdog.mode: "required?"}
    summary: watchdog.device is {value}
    consequence: Unless that is a watchdog device, this node cannot be the primary.
    correction: Use /dev/watchdog.

  # Durability
  patroni-asynchronous:
    severity: warning
    in: patroni
    when: {synchronous_mode: "|off|0"}
    summary: synchronous_mode is {value}
    consequence: A failover can lose committed writes.
    correction: If no write may be lost, set synchronous_mode and synchronous_mode_strict to true.
  patroni-sync-value:
    severity: error
    in: patroni
    when: {synchronous_mode: '(?!(on|off|0|1|quorum)$)\w+'}
    set: true
    summary: synchronous_mode is {value}, which Patroni takes for off
    consequence: A failover can lose committed writes.
    correction: Set it to true.
  patroni-strict-alone:
    severity: warning
    in: patroni
    when: {synchronous_mode_strict: on|1, sync: "off"}
    summary: synchronous_mode_strict is on, but synchronous_mode is not
    consequence: It has no effect, and replication is asynchronous.
    correction: Set synchronous_mode to true.
  patroni-not-strict:
    severity: warning
    in: patroni
    when: {synchronous_mode_strict: "!on|1", sync: "on"}
    summary: synchronous_mode_strict is {value}
    consequence: While no standby is available, commits exist only on the primary.
    correction: Set it to true if writes should stop instead.
  patroni-quorum:
    severity: warning
    in: patroni
    when: {synchronous_mode: quorum}
    summary: synchronous_mode is quorum
    consequence: Quorum commit can lose writes (drills quorum-stale-standby, quorum-second-failover and quorum-orphan).
    correction: If no write may be lost, set it to true.
  patroni-own-sync-names:
    severity: warning
    in: patroni
    when: {postgresql.parameters.synchronous_standby_names: .+, sync: "off"}
    summary: synchronous_standby_names is set without synchronous_mode
    consequence: Patroni can promote a standby that was not synchronous.
    correction: Use synchronous_mode instead.
  patroni-sync-count:
    severity: warning
    summary: synchronous_node_count is {value}, but at most {standbys} can be synchronous
    consequence: Patroni lowers the count, so commits have fewer copies than stated.
    correction: Add standbys, or lower the count.
  patroni-volatile-data:
    severity: warning
    in: patroni
    when: {postgresql.data_dir: &volatile '/(tmp|run|var/run|dev/shm)(/.*)?'}
    restart: true
    summary: data_dir is {value}
    consequence: A reboot usually empties that directory.
    correction: Move the data to a persistent disk.

  # Rejoining and cloning
  patroni-no-rewind:
    severity: warning
    in: patroni
    when: {postgresql.use_pg_rewind: "!on|1", postgresql.remove_data_directory_on_diverged_timelines: "!on|1"}
    summary: use_pg_rewind is {value}
    consequence: A former primary that has diverged does not rejoin until you reinitialise it.
    correction: Set postgresql.use_pg_rewind to true.
  patroni-rewind-needs-hints:
    severity: error
    in: patroni
    when:
      postgresql.parameters.wal_log_hints: off|0
      postgresql.use_pg_rewind: on|1
      bootstrap.initdb: "!.*'data-checksums.*"
      postgresql.bin_dir: '.*\b1[0-7]\b.*' # later versions have checksums by default
    set: "on"
    restart: true
    summary: wal_log_hints is off, and initdb has no data-checksums
    consequence: pg_rewind needs one of them, so a former primary that has diverged does not rejoin.
    correction: Set wal_log_hints to on.
  patroni-no-hints:
    severity: warning
    in: patroni
    when: {postgresql.parameters.wal_log_hints: off|0}
    restart: true
    summary: wal_log_hints is off
    consequence: Unless the cluster has data checksums, a former primary cannot be rewound.
    correction: Set wal_log_hints to on.
  patroni-wal-level:
    severity: warning
    in: patroni
    when: {postgresql.parameters.wal_level: minimal}
    summary: wal_level is minimal
    consequence: That would prevent replication, so Patroni ignores it.
    correction: Set wal_level to replica.
  patroni-hot-standby:
    severity: warning
    in: patroni
    when: {postgresql.parameters.hot_standby: off|0}
    summary: hot_standby is off
    consequence: Patroni must connect to its standbys, so it ignores this value.
    correction: Set hot_standby to on.
  patroni-no-slots:
    severity: warning
    in: patroni
    when: {postgresql.use_slots: off|0, postgresql.recovery_conf.restore_command: ""}
    summary: use_slots is off, and there is no restore_command
    consequence: A standby that falls further behind than wal_keep_size never catches up.
    correction: Set use_slots to true.
  patroni-small-wal-keep:
    severity: warning
    in: patroni
    when: {postgresql.parameters.wal_keep_size: '\d\d? *(mb)?', postgresql.use_slots: off|0}
    summary: wal_keep_size is only {value}, and use_slots is off
    consequence: Even a short absence can leave a standby without the WAL that it needs.
    correction: Set use_slots to true, or raise wal_keep_size.
  patroni-slot-ttl:
    severity: warning
    in: patroni
    when: {member_slots_ttl: '[1-5]?\d *s?'}
    summary: "{key} is only {value}"
    consequence: A standby that is briefly away loses its slot, and may never catch up.
    correction: Remove the setting.
  patroni-slow-clone:
    severity: warning
    in: patroni
    when: {postgresql.basebackup: '.*max-rate\W+(\d{1,4}k?|\dm)\b.*'}
    summary: basebackup has a max-rate below 10 MB/s
    consequence: Cloning a node can take hours.
    correction: Raise max-rate.
  patroni-timeline:
    severity: warning
    in: patroni
    when: {postgresql.recovery_conf.recovery_target_timeline: '!|latest'}
    summary: "{key} is {value}"
    consequence: A standby must follow each new primary, so Patroni ignores it.
    correction: Remove the setting.
  patroni-no-basebackup:
    severity: warning
    in: patroni
    when: {postgresql.create_replica_methods: "!|..|.*'basebackup'.*"}
    summary: create_replica_methods does not include basebackup
    consequence: No node can be cloned if the listed methods fail.
    correction: Add basebackup as the last method.

  # The DCS
  dcs-kind:
    severity: error
    across: true
    rollout: Then restart Patroni.
    summary: This node uses {key}, unlike {other}
    consequence: The nodes do not see the same leader key, so each side has its own primary.
    correction: Use the same section on all nodes.
  dcs-quorum-on-node:
    severity: error
    across: true
    rollout: &grow Add members to a running DCS with its own tools, such as etcdctl member add.
    summary: "{key} shows {members} of the DCS, with no quorum after the loss of {host}"
    consequence: If those are all its members, no failover happens when that host fails as the primary.
    correction: Run three members on three hosts, and list them all.
  dcs-quorum:
    severity: error
    across: true
    rollout: *grow
    summary: "{key} shows {members} of the DCS, with no quorum after the loss of {host}"
    consequence: If those are all its members, that loss stops failover. Without failsafe_mode, it also stops writes.
    correction: Run three members on three hosts, and list them all.
  dcs-one-endpoint:
    severity: warning
    summary: "{key} names only one member of the DCS"
    consequence: Patroni cannot start while that member is down.
    correction: List all members, or use a local Consul agent.
  dcs-other-endpoints:
    severity: warning
    summary: "{key} shares no endpoint with the other nodes"
    consequence: If this is another DCS, the node becomes a second primary.
    correction: List the same members on all nodes.
  dcs-port:
    severity: warning
    summary: "{key} names a port on which etcd at {host} does not listen for clients"
    consequence: Patroni cannot connect to that endpoint.
    correction: Use the port in that member's listen-client-urls.
  dcs-peer-port:
    severity: warning
    summary: "{key} names a port that the members of a DCS usually keep for each other"
    consequence: Patroni needs the port for clients.
    correction: Use that port. The default is 2379 for etcd, 8500 for Consul and 2181 for ZooKeeper.
  consul-bootstrap:
    severity: warning
    summary: "{key} is 1, although there are several servers"
    consequence: Each such server can elect itself and form a separate cluster.
    correction: Set it to the number of servers.
  etcd-peer-url:
    severity: error
    summary: "{key} does not have the scheme and port of this member's URL in the initial cluster"
    consequence: This member cannot join.
    correction: Make the two agree.
  etcd-small-quota:
    severity: warning
    in: etcd
    when: {quota-backend-bytes: '[1-9]\d{0,7}'}
    summary: "{key} is only {value}"
    consequence: Once etcd reaches that size it refuses writes, and no node can become the leader.
    correction: Remove the setting.
  dcs-protocol:
    severity: warning
    summary: Patroni connects with {scheme}, which etcd at {host} does not offer to clients
    consequence: Patroni cannot connect to that member.
    correction: Use the same protocol in both files.
  dcs-v2:
    severity: warning
    rollout: ""
    summary: The section etcd uses the v2 API, which etcd's file does not turn on
    consequence: Patroni cannot use etcd 3.4 or later.
    correction: Use etcd3. Pause a running cluster and change all nodes together, because the APIs have separate keys.
  etcd-name:
    severity: error
    summary: "{key} is {value}, which is not in the initial cluster"
    consequence: This member cannot join.
    correction: Use the same name in both settings.
  etcd-listen:
    severity: error
    across: true
    summary: "{key} lacks {host}, at which others reach this member"
    consequence: They cannot connect to this member.
    correction: Add that address.
  etcd-timing:
    severity: error
    summary: "{key} is {value}, but the election timeout must be between five heartbeats and 50 s"
    consequence: etcd does not start.
    correction: Make the election timeout ten times the heartbeat interval.
  etcd-differs:
    severity: error
    across: true
    rollout: A member that already has data must be removed and added again with etcdctl.
    summary: "{key} differs from that in {other}"
    consequence: The members do not form one cluster.
    correction: Use the same value for all members.
  etcd-slow-election:
    severity: warning
    in: etcd
    when: {election-timeout: '\d{5,}'}
    summary: "{key} is {value} ms"
    consequence: An election can outlast Patroni's retry_timeout, and demote a healthy primary.
    correction: Lower it to 5000 or less.
  etcd-force-new:
    severity: error
    in: etcd
    when: {force-new-cluster: on|1, initial-cluster: ".*,.*=.*"}
    summary: "{key} is on"
    consequence: At its next start, this member drops all others and forms its own cluster.
    correction: Remove the setting.
  etcd-no-fsync:
    severity: error
    in: etcd
    when: {unsafe-no-fsync: on|1}
    summary: "{key} is on"
    consequence: After a power loss, etcd can forget the leader and the synchronous standbys.
    correction: Remove the setting.
  etcd-volatile-data:
    severity: warning
    in: etcd
    when: {data-dir: *volatile}
    summary: "{key} is {value}"
    consequence: A reboot usually empties that directory, and the member then cannot rejoin.
    correction: Move the data to a persistent disk.
  vip-manager-key:
    severity: error
    across: true
    summary: trigger-key is not Patroni's leader key, {right}
    consequence: This host never takes the virtual address.
    correction: Set it to {right}.
  vip-manager-value:
    severity: error
    across: true
    summary: trigger-value is {value}, which is no node's name in these files
    consequence: This host never takes the virtual address.
    correction: Use the name in this host's Patroni file.
