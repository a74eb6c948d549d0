# Its drills, and an archive that keeps nothing as the negative control of all of them.
title: "Backups restore: to the instant before a mistake, across a failover; broken archives are found"
cases:
  - name: archive-silent
    title: An archive_command that says yes and keeps nothing
    drill: point-in-time
    system: patroni
    settings: [postgresql.parameters.archive_command=/bin/true]
    expected:
      checks: [restorable, fault_effects]
      why: "archive_command has no one to contradict it: the server believes that its WAL is archived"
      must: true
