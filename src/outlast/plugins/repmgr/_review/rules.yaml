# Rules for repmgr. postgres/_review/model.py explains the format.
rollouts:
  repmgr priority: &register Then register the node again with --force, and restart repmgrd.
  repmgr location: *register
  repmgr conninfo: *register
  repmgr: Then restart repmgrd, and check that its process is new.
rules:
  repmgr-failover-value:
    severity: error
    in: repmgr
    when: {failover: '(?!(automatic|manual)$)\w+'}
    summary: failover is {value}
    consequence: repmgr refuses the file.
    correction: Set it to automatic or manual.
  repmgr-no-promote:
    severity: error
    in: repmgr
    when: {promote_command: "", service_promote_command: "", failover: automatic}
    summary: failover is automatic, but promote_command is {value}
    consequence: repmgrd does not start.
    correction: Set it to a command that runs repmgr standby promote.
  repmgr-no-follow:
    severity: error
    in: repmgr
    when: {follow_command: "", failover: automatic}
    summary: failover is automatic, but follow_command is {value}
    consequence: repmgrd does not start.
    correction: Set it to a command that runs repmgr standby follow --upstream-node-id=%n.
  repmgr-idle-promote:
    severity: error
    in: repmgr
    when: {promote_command: &idle 'on|off|\S*/(true|false)|[^;&|]*--dry-run[^;&|]*', failover: automatic, priority: "!0"}
    summary: promote_command does nothing
    consequence: If this node wins an election, the cluster has no primary.
    correction: Set it to a command that runs repmgr standby promote.
  repmgr-idle-follow:
    severity: warning
    in: repmgr
    when: {follow_command: *idle, failover: automatic}
    summary: follow_command does nothing
    consequence: This node does not follow a new primary.
    correction: Set it to a command that runs repmgr standby follow --upstream-node-id=%n.
  repmgr-follow-promotes:
    severity: error
    in: repmgr
    when: {follow_command: "[^;&|]*standby promote[^;&|]*", failover: automatic}
    summary: follow_command runs standby promote
    consequence: This node does not follow a new primary, and can become a second one.
    correction: Run repmgr standby follow --upstream-node-id=%n.
  repmgr-other-promote:
    severity: warning
    in: repmgr
    when: {promote_command: "[^;&|]*(standby follow|pg_ctl|pg_promote)[^;&|]*", failover: automatic}
    summary: promote_command does not run repmgr standby promote
    consequence: repmgr does not record a new primary, so the other nodes may not follow it.
    correction: Set it to a command that runs repmgr standby promote.
  repmgr-validation:
    severity: error
    in: repmgr
    when: {failover_validation_command: 'off|\S*/false|exit [1-9]', failover: automatic, priority: "!0"}
    summary: failover_validation_command always fails
    consequence: If this node wins an election, it is not promoted.
    correction: Correct or remove the command.
  repmgr-no-sudo:
    severity: warning
    summary: "{key} runs systemctl without sudo"
    consequence: repmgr does not run as root, so the command fails unless polkit allows it.
    correction: Put sudo in front, and allow the command in sudoers.
  repmgr-hasty:
    severity: warning
    in: repmgr
    when: {reconnect_attempts: "0|1", failover: automatic}
    summary: reconnect_attempts is only {value}
    consequence: A brief interruption starts a failover.
    correction: Set it to 3 or more.
  repmgr-data-directory:
    severity: warning
    summary: data_directory differs from that in {other}
    consequence: Unless one is a link to the other, repmgr cannot clone or rejoin this node.
    correction: Use the same directory in both files.
  repmgr-shared-address:
    severity: error
    across: true
    summary: conninfo has the same host and port as in {other}
    consequence: Connections that are meant for one node reach the other.
    correction: Use each node's own address.
  repmgr-follow-target:
    severity: warning
    in: repmgr
    when: {follow_command: "(?!.*%n).*standby follow.*"}
    summary: follow_command lacks --upstream-node-id=%n
    consequence: The node can follow the old primary if that returns.
    correction: Add that option.
  repmgr-local-conninfo:
    severity: warning
    in: repmgr
    when: {conninfo: '.*host *= *(localhost|127\.|/).*'}
    summary: conninfo names a local address
    consequence: Nodes on other hosts connect to themselves instead of this node.
    correction: Use an address that the other nodes can reach.
  repmgr-connect-timeout:
    severity: warning
    in: repmgr
    when: {conninfo: "!.*connect_timeout *= *[1-9].*", failover: automatic}
    summary: conninfo has no connect_timeout
    consequence: Attempts to reach a dead host can delay a failover.
    correction: Add connect_timeout=2.
  repmgr-slow:
    severity: warning
    summary: reconnect_attempts and reconnect_interval add up to {seconds} s
    consequence: A failover starts only after that time.
    correction: Lower them to fit the downtime that you can accept.
  repmgr-no-consensus:
    severity: warning
    in: repmgr
    when: {primary_visibility_consensus: "!on|1", failover: automatic, two_nodes: "off"}
    summary: primary_visibility_consensus is {value}
    consequence: A standby can be promoted although other nodes still reach the primary.
    correction: Set it to true on all nodes.
  repmgr-no-fencing:
    severity: warning
    in: repmgr
    when: {child_nodes_disconnect_command: "", failover: automatic}
    summary: child_nodes_disconnect_command is {value}
    consequence: An isolated primary keeps running beside the new one.
    correction: Set it to a command that stops PostgreSQL.
  repmgr-two-nodes:
    severity: warning
    in: repmgr
    when: {failover: automatic, two_nodes: "on"}
    rollout: ""
    summary: failover is automatic with two nodes and no witness
    consequence: An isolated standby promotes itself.
    correction: Add a third node or a witness.
  repmgr-location:
    severity: warning
    summary: No other node has this node's location
    consequence: No failover happens when this node fails as the primary.
    correction: Put a witness or another node in the same location.
  repmgr-library:
    severity: error
    across: true
    restart: true
    summary: shared_preload_libraries does not include repmgr
    consequence: repmgrd does not start.
    correction: Add repmgr to it.
  repmgr-no-wal-kept:
    severity: warning
    in: repmgr-server
    when: {wal_keep_size: '|\d\d? *(mb)?', wal_keep_segments: "|0", restore_command: "", slots: "off"}
    summary: wal_keep_size is {value}, and use_replication_slots is off
    consequence: Even a short absence can leave a standby without the WAL that it needs.
    correction: Raise wal_keep_size, or use replication slots.
