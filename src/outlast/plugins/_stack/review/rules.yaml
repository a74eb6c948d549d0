# Rules for any file, and for systemd's units. postgres/_review/model.py explains the format.
rollouts:
  unit: Then run systemctl daemon-reload.
rules:
  not-placed:
    severity: note
    summary: "The files could not be placed on hosts: {reason}"
    consequence: Units and included files were not checked, and most conflicts between files are only warnings.
  not-reviewed:
    severity: note
    rollout: ""
    summary: "This file was not fully reviewed: {reason}"
  no-manager:
    severity: warning
    summary: Failover was not reviewed, because no host runs a readable file of Patroni, repmgr or Pgpool-II
    consequence: The review says nothing about another manager, such as pg_auto_failover.
    correction: Pass the missing files, or test the cluster with drills.
  syntax:
    severity: error
    rollout: ""
    summary: "The file does not parse: {reason}"
    consequence: Its program cannot load it, and its settings were not reviewed.
    correction: Correct this line.
  repeated-key:
    severity: warning
    summary: "{key} appears again later in the same section"
    consequence: The later key replaces this one and everything below it.
    correction: Merge the two.
  not-enabled:
    severity: warning
    rollout: ""
    summary: "{program} is configured on this host, but no enabled service starts it"
    consequence: It does not run after a reboot. Its file was not reviewed.
    correction: Enable its service, or remove the file.
  unit-wrong-section:
    severity: warning
    summary: "{key} is outside the section [{section}]"
    consequence: systemd ignores it there.
    correction: Move it to [{section}].
  unit-no-restart:
    severity: warning
    in: unit
    when: {Restart: "|off|on-success", daemon: "on"}
    summary: Restart is {value}
    consequence: The service stays down after a crash.
    correction: Set Restart=on-failure.
  unit-slow-restart:
    severity: warning
    in: unit
    when: {RestartSec: '([3-9]\d|\d{3,}) *s?|\d+ *(m|min|h)', daemon: "on"}
    summary: RestartSec is {value}
    consequence: The service stays down that long after a crash.
    correction: Set it to a few seconds.
  unit-root:
    severity: warning
    in: unit
    when: {User: "|root", patroni: "on"}
    summary: User is {value} in Patroni's unit
    consequence: PostgreSQL refuses to run as root.
    correction: Set User=postgres.
  unit-kill-mode:
    severity: note
    in: unit
    when: {KillMode: "!process", patroni: "on"}
    summary: KillMode is {value} in Patroni's unit
    consequence: If Patroni crashes, systemd stops PostgreSQL too. That fences the node, but interrupts its clients.
    correction: With a watchdog, you can set KillMode=process.
  unit-two-managers:
    severity: warning
    in: unit
    when: {ExecStart: .+, postgres: "on", managed: "on"}
    summary: ExecStart starts PostgreSQL on a host that Patroni manages
    consequence: After a reboot, a former primary can accept writes before Patroni demotes it.
    correction: Disable this service.
  unit-requires-store: &tied
    severity: warning
    in: unit
    when: {Requires: &store ".*(etcd|consul|zookeeper).*", patroni: "on"}
    summary: "{key} ties Patroni to this host's member of the DCS"
    consequence: Stopping that member also stops Patroni and PostgreSQL, although the DCS has a quorum.
    correction: Use Wants and After.
  unit-bound-to-store:
    <<: *tied
    when: {BindsTo: *store, patroni: "on"}
  unit-kill-signal:
    severity: warning
    in: unit
    when: {KillSignal: "(sig)?kill|9", patroni: "on"}
    summary: KillSignal is {value}
    consequence: Stopping Patroni neither shuts PostgreSQL down cleanly nor releases the leader key.
    correction: Remove the setting.
  unit-short-stop:
    severity: warning
    in: unit
    when: {TimeoutStopSec: '[1-9] *s?', patroni: "on"}
    summary: "{key} is only {value}"
    consequence: systemd can kill Patroni before PostgreSQL has shut down.
    correction: Allow at least 30 s.
  host-differs:
    severity: warning
    rollout: ""
    summary: This line differs from {other}, on which all other hosts agree
    consequence: The cluster can behave differently once this host takes over.
    correction: Make them agree, unless that is intended.
  missing-script:
    severity: warning
    summary: "{value} is not among this host's files, but {right} is"
    consequence: The command fails if that script does not exist.
    correction: Correct the path.
  other-interface:
    severity: warning
    summary: The interface is {value}, but this host's address is on {device}
    consequence: Unless the host has that interface too, it never takes the virtual address.
    correction: Use {device}.
  nonlocal-bind:
    severity: warning
    summary: HAProxy binds the virtual address {address}, but no file turns net.ipv4.ip_nonlocal_bind on
    consequence: HAProxy does not start on a host that does not hold the address.
    correction: Set net.ipv4.ip_nonlocal_bind to 1, or bind all addresses.
  virtual-address-taken:
    severity: warning
    summary: The virtual address {value} is this host's own address
    consequence: Two hosts have that address once it moves.
    correction: Use an address that no host has.
