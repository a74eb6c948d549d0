# Rules for Pgpool-II. postgres/_review/model.py explains the format.
rollouts:
  pgpool: Then restart Pgpool-II.
rules:
  pgpool-no-health-check:
    severity: error
    in: pgpool
    when: {health_check_period: "|0", own_checks: "off", promotes: "on"}
    summary: health_check_period is {value}, so health checks are off
    consequence: Pgpool-II does not reliably replace a dead primary.
    correction: Set it to 5, after checking that health_check_user can log in. A failed login detaches a healthy server.
  pgpool-slow-health-check:
    severity: warning
    in: pgpool
    when: {health_check_period: '[6-9]\d|\d{3,}'}
    summary: health_check_period is {value}
    consequence: A failure can go unnoticed for that many seconds.
    correction: Set it to 5.
  pgpool-no-timeout:
    severity: warning
    in: pgpool
    when: {health_check_timeout: '0|\d{3,}'}
    summary: health_check_timeout is {value}
    consequence: A check of a hung server can wait for minutes, or for ever.
    correction: Set it to a few seconds.
  pgpool-no-retries:
    severity: warning
    in: pgpool
    when: {health_check_max_retries: "|0", health_check_period: "!|0"}
    summary: health_check_max_retries is {value}
    consequence: One failed check detaches a server.
    correction: Set it to 2 or more.
  pgpool-no-failover:
    severity: warning
    in: pgpool
    when: {failover_command: '|on|off|\S*/(true|false)', manager: "on"}
    summary: failover_command is missing or does nothing
    consequence: No standby is promoted, unless another program does that.
    correction: Set it to a script that fences the old primary and promotes a standby.
  pgpool-two-managers:
    severity: warning
    in: pgpool
    when: {failover_command: .+, manager: "off"}
    summary: failover_command is set, although the nodes have another manager
    consequence: If both promote a standby, there can be two primaries.
    correction: Let only one of them promote.
  pgpool-no-follow:
    severity: warning
    in: pgpool
    when: {follow_primary_command: "", follow_master_command: "", backend_hostname2: .+, promotes: "on"}
    summary: follow_primary_command is {value}
    consequence: After a failover, the other standbys keep following the old primary.
    correction: Set it to a script that points a standby to the new primary.
  pgpool-flag:
    severity: error
    summary: "{key} is {value}"
    consequence: Pgpool-II does not move writes away from this server when it fails.
    correction: Set it to ALLOW_TO_FAILOVER.
  pgpool-missing-backend:
    severity: warning
    summary: backend_hostname is set for only {count} of the servers
    consequence: Clients cannot write while another one is the primary.
    correction: List every server that can be promoted.
  pgpool-listen:
    severity: warning
    in: pgpool
    when: {listen_addresses: '|localhost|127\.[\d.]+'}
    summary: listen_addresses is {value}
    consequence: Clients on other hosts cannot reach Pgpool-II.
    correction: Set it to '*', unless all clients are local.
  pgpool-no-watchdog:
    severity: warning
    in: pgpool
    when: {use_watchdog: "!on|1", promotes: "on"}
    summary: use_watchdog is {value}
    consequence: This Pgpool-II decides on a failover alone, and nothing replaces it if its host fails.
    correction: Run three instances with the watchdog.
  pgpool-two-watchdogs:
    severity: error
    in: pgpool
    when: {use_watchdog: on|1, two_watchdogs: "on", enable_consensus_with_half_votes: "|off|0", hostname0: .+}
    summary: use_watchdog is on with only two members
    consequence: The loss of either host ends the quorum, which the virtual address and failover need.
    correction: Add a third member. enable_consensus_with_half_votes also works, but allows split brain.
  pgpool-no-quorum:
    severity: warning
    in: pgpool
    when: {failover_when_quorum_exists: off|0, use_watchdog: on|1}
    summary: failover_when_quorum_exists is off
    consequence: An isolated Pgpool-II can promote a second primary.
    correction: Set it to on.
  pgpool-no-consensus:
    severity: warning
    in: pgpool
    when: {failover_require_consensus: off|0, use_watchdog: on|1}
    summary: failover_require_consensus is off
    consequence: One Pgpool-II that cannot reach a healthy primary starts a failover.
    correction: Set it to on.
  pgpool-repeated-votes:
    severity: warning
    in: pgpool
    when: {allow_multiple_failover_requests_from_node: on|1, use_watchdog: on|1}
    summary: "{key} is on"
    consequence: One Pgpool-II that cannot reach a healthy primary starts a failover.
    correction: Set it to off.
  pgpool-no-successor:
    severity: warning
    summary: failover_command passes neither %H nor %m
    consequence: The command is not told which standby to promote.
    correction: Pass %H, unless the script chooses a standby itself.
  pgpool-mode:
    severity: warning
    in: pgpool
    when: {backend_clustering_mode: "raw|native_replication|snapshot_isolation", backend_hostname1: .+}
    summary: backend_clustering_mode is {value}
    consequence: In this mode, Pgpool-II does not look for the primary, so writes can go to a standby.
    correction: If the servers use streaming replication, set it to streaming_replication.
  pgpool-slow-retries:
    severity: warning
    summary: health_check_max_retries and health_check_retry_delay add up to {seconds} s
    consequence: A failover can wait that long.
    correction: Lower them to fit the downtime that you can accept.
  pgpool-slow-watchdog:
    severity: warning
    in: pgpool
    when: {wd_heartbeat_deadtime: '[6-9]\d|\d{3,}', use_watchdog: on|1}
    summary: "{key} is {value}"
    consequence: The virtual address can stay with a dead host for that many seconds.
    correction: Set it to 30 or less.
  pgpool-no-role-check:
    severity: warning
    in: pgpool
    when: {sr_check_user: "|nobody", promotes: "on"}
    summary: "{key} is {value}"
    consequence: Pgpool-II needs this login to find the primary.
    correction: Name a role that belongs to pg_monitor.
  pgpool-heartbeat:
    severity: warning
    summary: No heartbeat_hostname names {host}
    consequence: Unless it is listed under another address, that member gets no heartbeats.
    correction: List every member.
  pgpool-differs:
    severity: error
    across: true
    summary: "{key} differs from that in {other}"
    consequence: The members of the watchdog do not work as one cluster.
    correction: Use the same value for all members.
