# Goal: a backup that cannot be restored is found by the drill, before somebody needs it.
# Method: as point-in-time, but one WAL segment between the backup and the mistake vanishes from the archive, as a clean-up
# that was too eager or a lost disk would have it. No server and no monitor notices. The verdict is `fail`: the restore cannot
# get past the gap, and the suite expects that.
title: One segment has vanished from the archive, so the backup cannot be restored
cluster: {backup: on}
workload: {append: {clients: 8, rate: 300/s}}
timeline:
  - {at: 1s, action: backup, on: primary}
  - {at: 10s, fault: archive_lost, on: primary}
  - {at: 14s, action: mistake, on: primary}
duration: 18s
checks: {restorable: true, two_writers_s: 0, replicas_equal: true}
