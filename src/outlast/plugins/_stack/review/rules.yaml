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
