# The upgrade drills, plus rollback cases. See docs/guides/scenarios.md.
title: Upgrade PostgreSQL and Patroni under load and check for data loss
cases:
  - name: major-upgrade-rolled-back
    title: Roll back to the old data directory after pg_upgrade
    drill: major-upgrade
    system: patroni
    settings: [timeline.0.params.roll_back=true]
  - name: major-upgrade-logical-rolled-back
    title: Roll back a logical upgrade without losing the writes made on the new version
    drill: major-upgrade-logical
    system: patroni
    settings: [timeline.0.params.roll_back=true, checks.leader_changes=2, duration=110s]
