# The backup drills, plus a negative control whose archive_command discards WAL.
title: Point-in-time recovery, restores across a failover, and broken WAL archives
cases:
  - name: archive-silent
    title: Restore after archive_command reported success without archiving anything
    drill: archive-gap
    system: patroni
    settings: [timeline.1.fault=archive_silent, postgresql.parameters.archive_timeout=2s]
    expected:
      checks: [restorable]
      why: PostgreSQL trusts the exit status of archive_command, so it recycles WAL that was never archived
      must: true
