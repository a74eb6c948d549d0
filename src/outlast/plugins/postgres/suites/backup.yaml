# The backup drills, plus a negative control whose archive_command discards WAL.
title: Point-in-time recovery, restores across a failover, and broken WAL archives
cases:
  - name: archive-silent
    title: Restore after archive_command reported success without archiving anything
    drill: point-in-time
    system: patroni
    settings: [postgresql.parameters.archive_command=/bin/true]
    expected:
      checks: [restorable, fault_effects]
      why: PostgreSQL trusts the exit status of archive_command, so it recycles WAL that was never archived
      must: true
