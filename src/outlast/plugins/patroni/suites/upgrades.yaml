# Its drills, and the way back. See docs/upgrades.md.
title: PostgreSQL and Patroni are upgraded under load, and nothing is lost
cases:
  - name: major-upgrade-rolled-back
    title: After pg_upgrade the cluster goes back to its old data
    drill: major-upgrade
    system: patroni
    settings: [timeline.0.params.roll_back=true]
  - name: major-upgrade-logical-rolled-back
    title: After the new version has taken writes, the old one takes over again with all of them
    drill: major-upgrade-logical
    system: patroni
    settings: [timeline.0.params.roll_back=true, checks.leader_changes=2, duration=110s]
