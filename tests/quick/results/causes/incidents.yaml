# Incidents of real clusters, cut down to what the rules read. Times are seconds into the load.
#   finding: name, summary, details      write: the first offending one; time, node, timeline
#   faults: start, end, name, target, parameters      probes: time, role, timeline      lines: first, last, node, log, text
#   standbys: why each standby was not promoted, if no failover happened

disk-full:
  system: patroni
  settings: {"sync": "on", "watchdog": "off", "haproxy.shutdown_sessions": "on", "route": "libpq"}
  kinds: {"etcd-node-1": "dcs"}
  end_s: 45.01
  finding: ["outage", "out for 2.971 s after wal_full on pg-node-1", {"from_s": 3.05, "until_s": 6.02}]
  cause: disk-full-restarted-in-place
  faults:
    - [3.02, 38.08, "wal_full", "pg-node-1", {}]
  probes:
    pg-node-3: [[-0.58, "standby", 1], [6.08, "standby", 2], [198.14, "standby", 2]]
    pg-node-2: [[-0.57, "standby", 1], [5.98, "primary", 2], [198.16, "primary", 2]]
    pg-node-1: [[-0.36, "primary", 1], [3.11, "", 0], [7.86, "standby", 1], [10.56, "", 0], [198.02, "", 0]]
  lines:
    - [3.04, 3.04, "pg-node-1", "postgresql", "[90] PANIC:  could not write to log file \"000000010000000000000001\" at offset 11640832, length 8192: No space left on device"]
    - [3.04, 3.04, "pg-node-1", "postgresql", "[5] LOG:  client backend (PID 90) was terminated by signal 6: Aborted"]
    - [3.38, 3.38, "pg-node-1", "postgresql", "[95] FATAL:  could not write to file \"pg_wal/xlogtemp.95\": No space left on device"]
    - [3.38, 3.38, "pg-node-1", "postgresql", "[5] LOG:  database system is shut down"]
    - [3.95, 11.84, "pg-node-1", "patroni", "WARNING: Postgresql is not running."]
    - [4.04, 4.04, "pg-node-1", "patroni", "INFO: starting primary after failure"]
    - [4.75, 6.09, "pg-node-1", "postgresql", "[120] FATAL:  could not write to file \"pg_wal/xlogtemp.120\": No space left on device"]
    - [4.75, 10.53, "pg-node-1", "postgresql", "[114] LOG:  database system is shut down"]
    - [5.72, 5.72, "pg-node-2", "patroni", "WARNING: Request failed to pg-node-1: GET http://172.28.0.11:8008/patroni ('xlog')"]
    - [5.77, 5.77, "pg-node-3", "patroni", "INFO: following a different leader because i am not the healthiest node"]
    - [5.8, 5.8, "pg-node-1", "patroni", "INFO: removed leader key after trying and failing to start postgres"]
    - [5.84, 5.84, "pg-node-3", "postgresql", "[124] LOG:  started streaming WAL from primary at 0/1000000 on timeline 1"]
    - [5.87, 5.87, "pg-node-1", "patroni", "INFO: doing crash recovery in a single user mode"]
    - [5.9, 5.9, "pg-node-2", "patroni", "INFO: promoted self to leader by acquiring session lock"]
    - [5.91, 5.91, "pg-node-2", "postgresql", "[11] LOG:  received promote request"]
    - [5.91, 5.91, "pg-node-2", "postgresql", "[11] LOG:  selected new timeline ID: 2"]
    - [5.98, 5.98, "pg-node-2", "postgresql", "[5] LOG:  database system is ready to accept connections"]
    - [6.1, 6.1, "pg-node-1", "patroni", "ERROR: Crash recovery finished with code=1"]
    - [7.73, 7.73, "pg-node-1", "postgresql", "[145] LOG:  database system is ready to accept read-only connections"]
    - [7.75, 10.27, "pg-node-2", "postgresql", "[123] ERROR:  requested starting point 0/2000000 on timeline 1 is not in this server's history"]
    - [7.76, 10.27, "pg-node-1", "postgresql", "[157] FATAL:  could not start WAL streaming: ERROR:  requested starting point 0/2000000 on timeline 1 is not in this server's history"]
    - [7.76, 10.27, "pg-node-1", "postgresql", "[151] LOG:  new timeline 2 forked off current database system timeline 1 before current recovery point 0/2000000"]
    - [8.01, 8.01, "pg-node-2", "postgresql", "[5] LOG:  parameter \"synchronous_standby_names\" changed to \"\"pg-node-3\"\""]
    - [10.52, 11.65, "pg-node-1", "patroni", "INFO: running pg_rewind from pg-node-2"]
    - [10.52, 10.52, "pg-node-1", "postgresql", "[145] LOG:  received fast shutdown request"]
    - [10.64, 11.69, "pg-node-1", "patroni", "INFO: running pg_rewind from pg-node-2 in progress"]
    - [11.71, 11.71, "pg-node-1", "patroni", "INFO: running pg_rewind from dbname=postgres user=postgres host=172.28.0.12 port=5432 target_session_attrs=read-write"]
    - [11.83, 11.83, "pg-node-1", "patroni", "pg_rewind: error: could not write file \"pg_wal/000000010000000000000001\": No space left on device"]
    - [11.84, 11.84, "pg-node-1", "patroni", "ERROR: Failed to rewind from healthy primary: pg-node-2"]
    - [12.36, 12.43, "pg-node-1", "postgresql", "[202] LOG:  started streaming WAL from primary at 0/1000000 on timeline 1"]
    - [12.39, 12.45, "pg-node-1", "postgresql", "[202] PANIC:  could not write to WAL segment 000000010000000000000001 at offset 11403264, length 131072: No space left on device"]
    - [12.39, 12.39, "pg-node-1", "postgresql", "[195] LOG:  WAL receiver process (PID 202) was terminated by signal 6: Aborted"]
    - [73.31, 73.31, "pg-node-1", "patroni", "INFO: running pg_rewind from pg-node-2"]
    - [73.31, 73.31, "pg-node-1", "postgresql", "[195] LOG:  received fast shutdown request"]
    - [73.64, 235.65, "pg-node-1", "patroni", "INFO: running pg_rewind from pg-node-2 in progress"]

rewind-on-a-full-disk:
  system: patroni
  settings: {"sync": "on", "watchdog": "off", "haproxy.shutdown_sessions": "on", "route": "libpq"}
  kinds: {"etcd-node-1": "dcs"}
  end_s: 45.01
  finding: ["recovery", "waited 152 s for cluster patroni to be whole; last seen: pg-node-1 is stopping", {}]
  cause: rewind-failed-disk-full
  faults:
    - [3.02, 38.08, "wal_full", "pg-node-1", {}]
  probes:
    pg-node-3: [[-0.58, "standby", 1], [6.08, "standby", 2], [198.14, "standby", 2]]
    pg-node-2: [[-0.57, "standby", 1], [5.98, "primary", 2], [198.16, "primary", 2]]
    pg-node-1: [[-0.36, "primary", 1], [3.11, "", 0], [7.86, "standby", 1], [10.56, "", 0], [198.02, "", 0]]
  lines:
    - [3.04, 3.04, "pg-node-1", "postgresql", "[90] PANIC:  could not write to log file \"000000010000000000000001\" at offset 11640832, length 8192: No space left on device"]
    - [3.04, 3.04, "pg-node-1", "postgresql", "[5] LOG:  client backend (PID 90) was terminated by signal 6: Aborted"]
    - [3.38, 3.38, "pg-node-1", "postgresql", "[95] FATAL:  could not write to file \"pg_wal/xlogtemp.95\": No space left on device"]
    - [3.38, 3.38, "pg-node-1", "postgresql", "[5] LOG:  database system is shut down"]
    - [3.95, 11.84, "pg-node-1", "patroni", "WARNING: Postgresql is not running."]
    - [4.04, 4.04, "pg-node-1", "patroni", "INFO: starting primary after failure"]
    - [4.75, 6.09, "pg-node-1", "postgresql", "[120] FATAL:  could not write to file \"pg_wal/xlogtemp.120\": No space left on device"]
    - [4.75, 10.53, "pg-node-1", "postgresql", "[114] LOG:  database system is shut down"]
    - [5.72, 5.72, "pg-node-2", "patroni", "WARNING: Request failed to pg-node-1: GET http://172.28.0.11:8008/patroni ('xlog')"]
    - [5.77, 5.77, "pg-node-3", "patroni", "INFO: following a different leader because i am not the healthiest node"]
    - [5.8, 5.8, "pg-node-1", "patroni", "INFO: removed leader key after trying and failing to start postgres"]
    - [5.84, 5.84, "pg-node-3", "postgresql", "[124] LOG:  started streaming WAL from primary at 0/1000000 on timeline 1"]
    - [5.87, 5.87, "pg-node-1", "patroni", "INFO: doing crash recovery in a single user mode"]
    - [5.9, 5.9, "pg-node-2", "patroni", "INFO: promoted self to leader by acquiring session lock"]
    - [5.91, 5.91, "pg-node-2", "postgresql", "[11] LOG:  received promote request"]
    - [5.91, 5.91, "pg-node-2", "postgresql", "[11] LOG:  selected new timeline ID: 2"]
    - [5.98, 5.98, "pg-node-2", "postgresql", "[5] LOG:  database system is ready to accept connections"]
    - [6.1, 6.1, "pg-node-1", "patroni", "ERROR: Crash recovery finished with code=1"]
    - [7.73, 7.73, "pg-node-1", "postgresql", "[145] LOG:  database system is ready to accept read-only connections"]
    - [7.75, 10.27, "pg-node-2", "postgresql", "[123] ERROR:  requested starting point 0/2000000 on timeline 1 is not in this server's history"]
    - [7.76, 10.27, "pg-node-1", "postgresql", "[157] FATAL:  could not start WAL streaming: ERROR:  requested starting point 0/2000000 on timeline 1 is not in this server's history"]
    - [7.76, 10.27, "pg-node-1", "postgresql", "[151] LOG:  new timeline 2 forked off current database system timeline 1 before current recovery point 0/2000000"]
    - [8.01, 8.01, "pg-node-2", "postgresql", "[5] LOG:  parameter \"synchronous_standby_names\" changed to \"\"pg-node-3\"\""]
    - [10.52, 11.65, "pg-node-1", "patroni", "INFO: running pg_rewind from pg-node-2"]
    - [10.52, 10.52, "pg-node-1", "postgresql", "[145] LOG:  received fast shutdown request"]
    - [10.64, 11.69, "pg-node-1", "patroni", "INFO: running pg_rewind from pg-node-2 in progress"]
    - [11.71, 11.71, "pg-node-1", "patroni", "INFO: running pg_rewind from dbname=postgres user=postgres host=172.28.0.12 port=5432 target_session_attrs=read-write"]
    - [11.83, 11.83, "pg-node-1", "patroni", "pg_rewind: error: could not write file \"pg_wal/000000010000000000000001\": No space left on device"]
    - [11.84, 11.84, "pg-node-1", "patroni", "ERROR: Failed to rewind from healthy primary: pg-node-2"]
    - [12.36, 12.43, "pg-node-1", "postgresql", "[202] LOG:  started streaming WAL from primary at 0/1000000 on timeline 1"]
    - [12.39, 12.45, "pg-node-1", "postgresql", "[202] PANIC:  could not write to WAL segment 000000010000000000000001 at offset 11403264, length 131072: No space left on device"]
    - [12.39, 12.39, "pg-node-1", "postgresql", "[195] LOG:  WAL receiver process (PID 202) was terminated by signal 6: Aborted"]
    - [73.31, 73.31, "pg-node-1", "patroni", "INFO: running pg_rewind from pg-node-2"]
    - [73.31, 73.31, "pg-node-1", "postgresql", "[195] LOG:  received fast shutdown request"]
    - [73.64, 235.65, "pg-node-1", "patroni", "INFO: running pg_rewind from pg-node-2 in progress"]

failsafe-call-is-refused:
  system: patroni
  settings: {"sync": "on", "route": "libpq"}
  kinds: {"etcd1": "dcs"}
  end_s: 20.0
  finding: ["outage", "out for 10.7 s after dcs_kill on etcd1", {"from_s": 9.28, "until_s": 20.0}]
  cause: failsafe-call-refused
  standbys: {"db3": "no-dcs"}
  faults:
    - [2.0, 15.01, "dcs_kill", "etcd1", {}]
  probes:
    db3: [[-0.64, "standby", 1], [28.48, "standby", 2]]
    db1: [[-0.62, "primary", 1], [9.28, "", 0], [28.5, "primary", 2]]
  lines:
    - [5.84, 14.85, "db3", "patroni", "INFO: DCS is not accessible"]
    - [9.25, 9.25, "db1", "patroni", "INFO: Got response from db3 http://192.0.2.13:8008/failsafe: Access is denied"]
    - [9.26, 9.26, "db1", "patroni", "INFO: demoting self because DCS is not accessible and I was a leader"]

failsafe-call-fails:
  system: patroni
  settings: {"sync": "on", "watchdog": "off", "haproxy.shutdown_sessions": "on", "route": "libpq"}
  kinds: {"etcd-node-1": "dcs"}
  end_s: 20.0
  finding: ["outage", "out for 10.722 s after dcs_kill on etcd-node-1, not over when the load ended", {"from_s": 9.28, "until_s": 20.0}]
  cause: failsafe-call-failed
  standbys: {"pg-node-2": "unknown", "pg-node-3": "no-dcs"}
  faults:
    - [1.0, 15.11, "host_power_off", "pg-node-2", {}]
    - [2.0, 15.01, "dcs_kill", "etcd-node-1", {}]
  probes:
    pg-node-2: [[-0.66, "standby", 1], [2.02, "", 0], [16.09, "standby", 1], [28.59, "standby", 2], [33.43, "standby", 2]]
    pg-node-3: [[-0.64, "standby", 1], [28.48, "standby", 2], [33.4, "standby", 2]]
    pg-node-1: [[-0.62, "primary", 1], [9.28, "", 0], [28.29, "standby", 1], [28.5, "primary", 2], [33.43, "primary", 2]]
  lines:
    - [5.25, 5.25, "pg-node-1", "patroni", "ERROR: Error communicating with DCS"]
    - [5.84, 14.85, "pg-node-3", "patroni", "ERROR: Error communicating with DCS"]
    - [5.84, 14.85, "pg-node-3", "patroni", "INFO: DCS is not accessible"]
    - [9.25, 9.25, "pg-node-1", "patroni", "WARNING: Request failed to pg-node-2: POST http://172.28.0.12:8008/failsafe"]
    - [9.25, 9.25, "pg-node-1", "patroni", "INFO: demoting self because DCS is not accessible and I was a leader"]
    - [9.26, 9.26, "pg-node-1", "postgresql", "[5] LOG:  received fast shutdown request"]
    - [15.25, 15.25, "pg-node-2", "patroni", "WARNING: Postgresql is not running."]
    - [15.95, 15.95, "pg-node-2", "postgresql", "[29] LOG:  database system is ready to accept read-only connections"]
    - [27.61, 27.61, "pg-node-1", "postgresql", "[5] LOG:  database system is shut down"]
    - [28.1, 28.1, "pg-node-1", "postgresql", "[352] LOG:  database system is ready to accept read-only connections"]
    - [28.19, 28.19, "pg-node-1", "patroni", "INFO: demoted self because DCS is not accessible and I was a leader"]
    - [28.31, 28.31, "pg-node-3", "postgresql", "[213] LOG:  started streaming WAL from primary at 0/1000000 on timeline 1"]
    - [28.36, 28.36, "pg-node-1", "patroni", "INFO: promoted self to leader because I had the session lock"]
    - [28.36, 28.36, "pg-node-1", "postgresql", "[358] LOG:  received promote request"]
    - [28.36, 28.36, "pg-node-1", "postgresql", "[358] LOG:  selected new timeline ID: 2"]
    - [28.4, 28.4, "pg-node-1", "postgresql", "[352] LOG:  database system is ready to accept connections"]
    - [28.48, 28.48, "pg-node-2", "postgresql", "[176] LOG:  started streaming WAL from primary at 0/1000000 on timeline 1"]
    - [30.31, 30.31, "pg-node-1", "postgresql", "[352] LOG:  parameter \"synchronous_standby_names\" changed to \"\"pg-node-3\"\""]

switchover-hangs:
  system: patroni
  settings: {"sync": "on", "watchdog": "off", "haproxy.shutdown_sessions": "on", "route": "libpq"}
  kinds: {"etcd-node-1": "dcs"}
  end_s: 40.02
  finding: ["outage", "out for 35.990 s after net_blackhole on pg-node-1, not over when the load ended", {"from_s": 4.03, "until_s": 40.02}]
  cause: shutdown-waits-for-walsender
  standbys: {"pg-node-2": "unknown", "pg-node-3": "unknown"}
  faults:
    - [4.02, 34.02, "net_blackhole", "pg-node-1", {"peers": "clients"}]
    - [5.05, 40.02, "switchover", "pg-node-1", {}]
  probes:
    pg-node-1: [[-1.75, "primary", 1], [5.27, "", 0], [68.49, "standby", 2], [69.71, "standby", 2]]
    pg-node-3: [[-1.75, "standby", 1], [65.16, "standby", 2], [69.74, "standby", 2]]
    pg-node-2: [[-1.74, "standby", 1], [65.12, "primary", 2], [69.71, "primary", 2]]
  lines:
    - [5.21, 5.21, "pg-node-1", "patroni", "INFO: Demoting self (graceful)"]
    - [5.25, 5.25, "pg-node-1", "postgresql", "[5] LOG:  received fast shutdown request"]
    - [6.27, 63.04, "pg-node-1", "processes", "the shutdown waits for: postgres: patroni: walsender postgres appdb 172.28.0.15(42346) START_REPLICATION"]
    - [63.81, 63.81, "pg-node-1", "postgresql", "[71] LOG:  terminating walsender process due to replication timeout"]
    - [63.88, 63.88, "pg-node-1", "postgresql", "[5] LOG:  database system is shut down"]
    - [64.84, 64.84, "pg-node-1", "patroni", "INFO: Leader key released"]
    - [64.85, 64.85, "pg-node-3", "patroni", "INFO: following a different leader because i am not the healthiest node"]
    - [64.96, 64.96, "pg-node-3", "postgresql", "[243] LOG:  started streaming WAL from primary at 0/1000000 on timeline 1"]
    - [65.03, 65.03, "pg-node-2", "patroni", "INFO: promoted self to leader by acquiring session lock"]
    - [65.03, 65.03, "pg-node-2", "postgresql", "[11] LOG:  received promote request"]
    - [65.04, 65.04, "pg-node-2", "postgresql", "[11] LOG:  selected new timeline ID: 2"]
    - [65.12, 65.12, "pg-node-2", "postgresql", "[5] LOG:  database system is ready to accept connections"]
    - [66.9, 66.9, "pg-node-2", "postgresql", "[5] LOG:  parameter \"synchronous_standby_names\" changed to \"\"pg-node-3\"\""]
    - [68.24, 68.24, "pg-node-1", "postgresql", "[586] LOG:  database system is ready to accept read-only connections"]
    - [68.29, 68.29, "pg-node-1", "postgresql", "[595] LOG:  started streaming WAL from primary at 0/1000000 on timeline 1"]

switchover-not-finished:
  system: patroni
  settings: {"sync": "on", "watchdog": "off", "haproxy.shutdown_sessions": "on", "route": "libpq"}
  kinds: {"etcd-node-1": "dcs"}
  end_s: 40.02
  finding: ["fault_effects", "the manager accepted the switchover and did not finish it in time", {"start_s": 5.05, "end_s": 40.02}]
  cause: shutdown-waits-for-walsender
  standbys: {"pg-node-2": "unknown", "pg-node-3": "unknown"}
  faults:
    - [4.02, 34.02, "net_blackhole", "pg-node-1", {"peers": "clients"}]
    - [5.05, 40.02, "switchover", "pg-node-1", {}]
  probes:
    pg-node-1: [[-1.75, "primary", 1], [5.27, "", 0], [68.49, "standby", 2], [69.71, "standby", 2]]
    pg-node-3: [[-1.75, "standby", 1], [65.16, "standby", 2], [69.74, "standby", 2]]
    pg-node-2: [[-1.74, "standby", 1], [65.12, "primary", 2], [69.71, "primary", 2]]
  lines:
    - [5.21, 5.21, "pg-node-1", "patroni", "INFO: Demoting self (graceful)"]
    - [5.25, 5.25, "pg-node-1", "postgresql", "[5] LOG:  received fast shutdown request"]
    - [6.27, 63.04, "pg-node-1", "processes", "the shutdown waits for: postgres: patroni: walsender postgres appdb 172.28.0.15(42346) START_REPLICATION"]
    - [63.81, 63.81, "pg-node-1", "postgresql", "[71] LOG:  terminating walsender process due to replication timeout"]
    - [63.88, 63.88, "pg-node-1", "postgresql", "[5] LOG:  database system is shut down"]
    - [64.84, 64.84, "pg-node-1", "patroni", "INFO: Leader key released"]
    - [64.85, 64.85, "pg-node-3", "patroni", "INFO: following a different leader because i am not the healthiest node"]
    - [64.96, 64.96, "pg-node-3", "postgresql", "[243] LOG:  started streaming WAL from primary at 0/1000000 on timeline 1"]
    - [65.03, 65.03, "pg-node-2", "patroni", "INFO: promoted self to leader by acquiring session lock"]
    - [65.03, 65.03, "pg-node-2", "postgresql", "[11] LOG:  received promote request"]
    - [65.04, 65.04, "pg-node-2", "postgresql", "[11] LOG:  selected new timeline ID: 2"]
    - [65.12, 65.12, "pg-node-2", "postgresql", "[5] LOG:  database system is ready to accept connections"]
    - [66.9, 66.9, "pg-node-2", "postgresql", "[5] LOG:  parameter \"synchronous_standby_names\" changed to \"\"pg-node-3\"\""]
    - [68.24, 68.24, "pg-node-1", "postgresql", "[586] LOG:  database system is ready to accept read-only connections"]
    - [68.29, 68.29, "pg-node-1", "postgresql", "[595] LOG:  started streaming WAL from primary at 0/1000000 on timeline 1"]

monitor-down:
  system: pg_auto_failover
  settings: {"haproxy.shutdown_sessions": "on", "route": "libpq"}
  kinds: {"monitor": "monitor"}
  end_s: 29.2
  finding: ["outage", "out for 24.279 s after host_power_off on postgres-primary", {"from_s": 3.02, "until_s": 27.3}]
  cause: monitor-down
  faults:
    - [1.0, 17.17, "host_power_off", "monitor", {}]
    - [3.0, 28.14, "host_power_off", "postgres-primary", {}]
  probes:
    postgres-replica2: [[-1.53, "standby", 1], [21.83, "", 0], [22.57, "standby", 1], [25.47, "", 0], [27.38, "standby", 2], [32.86, "standby", 2]]
    postgres-replica1: [[-1.53, "standby", 1], [20.69, "", 0], [21.65, "standby", 1], [24.2, "primary", 2], [32.81, "primary", 2]]
    postgres-primary: [[-1.48, "primary", 1], [4.07, "", 0], [30.08, "standby", 2], [32.86, "standby", 2]]
  lines:
    - [2.06, 2.06, "postgres-primary", "pg_autoctl", "7 ERROR Failed to get the goal state from the monitor"]
    - [2.06, 2.06, "postgres-primary", "pg_autoctl", "7 WARN  Checking for network partitions..."]
    - [2.06, 2.06, "postgres-primary", "pg_autoctl", "7 WARN  We lost the monitor, but still have a standby: we're not in a network partition, continuing."]
    - [2.06, 2.06, "postgres-replica1", "pg_autoctl", "7 ERROR Failed to get the goal state from the monitor"]
    - [2.06, 2.06, "postgres-replica2", "pg_autoctl", "7 ERROR Failed to get the goal state from the monitor"]
    - [6.06, 15.06, "postgres-replica1", "pg_autoctl", "7 ERROR Failed to get the goal state from the monitor"]
    - [6.06, 15.06, "postgres-replica2", "pg_autoctl", "7 ERROR Failed to get the goal state from the monitor"]
    - [17.06, 20.06, "postgres-replica1", "pg_autoctl", "7 ERROR Failed to get the goal state from the monitor"]
    - [17.06, 17.06, "postgres-replica2", "pg_autoctl", "7 ERROR Failed to get the goal state from the monitor"]
    - [19.31, 19.31, "monitor", "postgresql", "[42] LOG:  Node node 1 \"postgres-primary\" (172.28.0.10:5432) is marked as unhealthy by the monitor"]
    - [19.42, 19.42, "monitor", "postgresql", "[60] LOG:  Setting goal state of node 1 \"postgres-primary\" (172.28.0.10:5432) to draining after it became unhealthy."]
    - [19.42, 19.42, "monitor", "postgresql", "[60] LOG:  Setting goal state of node 2 \"postgres-replica1\" (172.28.0.11:5432) to report_lsn to find the failover candidate"]
    - [20.42, 21.52, "monitor", "postgresql", "[60] LOG:  Failover still in progress after 0 nodes reported their LSN and we are waiting for 2 nodes to report, activeNode is node 3 \"postgres-replica2\" (172.28.0.12:5432) and reported stat"]
    - [20.42, 20.42, "monitor", "postgresql", "[60] LOG:  Setting goal state of node 3 \"postgres-replica2\" (172.28.0.12:5432) to report_lsn to find the failover candidate"]
    - [20.55, 20.55, "monitor", "postgresql", "[73] LOG:  Failover still in progress after 0 nodes reported their LSN and we are waiting for 2 nodes to report, activeNode is node 2 \"postgres-replica1\" (172.28.0.11:5432) and reported stat"]
    - [20.63, 20.63, "postgres-replica1", "postgresql", "[11] LOG:  received fast shutdown request"]
    - [21.04, 21.04, "postgres-replica1", "postgresql", "[11] LOG:  database system is shut down"]
    - [21.33, 21.33, "monitor", "postgresql", "[42] LOG:  Node node 2 \"postgres-replica1\" (172.28.0.11:5432) is marked as unhealthy by the monitor"]
    - [21.72, 25.44, "postgres-replica2", "postgresql", "[11] LOG:  received fast shutdown request"]
    - [21.88, 22.71, "monitor", "postgresql", "[84] LOG:  Failover still in progress after 1 nodes reported their LSN and we are waiting for 1 nodes to report, activeNode is node 2 \"postgres-replica1\" (172.28.0.11:5432) and reported stat"]
    - [22.02, 25.6, "postgres-replica2", "postgresql", "[11] LOG:  database system is shut down"]
    - [22.58, 26.63, "monitor", "postgresql", "[42] LOG:  Node node 3 \"postgres-replica2\" (172.28.0.12:5432) is marked as unhealthy by the monitor"]
    - [22.87, 22.87, "monitor", "postgresql", "[103] LOG:  Setting goal state of node 2 \"postgres-replica1\" (172.28.0.11:5432) to prepare_promotion after node 1 \"postgres-primary\" (172.28.0.10:5432) became unhealthy and 2 nodes reported "]
    - [23.99, 23.99, "postgres-replica1", "postgresql", "[140] LOG:  received promote request"]
    - [24.01, 24.01, "postgres-replica1", "postgresql", "[140] LOG:  selected new timeline ID: 2"]
    - [25.62, 25.62, "monitor", "postgresql", "[138] LOG:  Setting goal state of node 2 \"postgres-replica1\" (172.28.0.11:5432) to wait_primary and node 1 \"postgres-primary\" (172.28.0.10:5432) to demoted after the demote timeout expired."]
    - [26.75, 26.75, "monitor", "postgresql", "[160] LOG:  Setting goal state of node 3 \"postgres-replica2\" (172.28.0.12:5432) to secondary after node 2 \"postgres-replica1\" (172.28.0.11:5432) converged to wait_primary."]
    - [27.24, 27.24, "postgres-replica2", "postgresql", "[176] LOG:  started streaming WAL from primary at 0/1000000 on timeline 1"]
    - [27.88, 27.88, "postgres-replica1", "postgresql", "[135] LOG:  parameter \"synchronous_standby_names\" changed to \"ANY 1 (pgautofailover_standby_1, pgautofailover_standby_3)\""]
    - [29.27, 29.76, "postgres-primary", "postgresql", "[22] LOG:  started streaming WAL from primary at 0/1000000 on timeline 1"]
    - [29.45, 29.45, "postgres-primary", "postgresql", "[16] LOG:  received smart shutdown request"]
    - [29.52, 29.52, "postgres-primary", "postgresql", "[16] LOG:  database system is shut down"]

candidate-lags:
  system: patroni
  settings: {"sync": "off", "watchdog": "off", "haproxy.shutdown_sessions": "on", "route": "libpq"}
  kinds: {"etcd-node-1": "dcs"}
  end_s: 32.07
  finding: ["outage", "out for 27.041 s after host_power_off on pg-node-1, not over when the load ended", {"from_s": 5.03, "until_s": 32.07}]
  cause: lag-limit
  standbys: {"pg-node-2": "lag"}
  faults:
    - [1.02, 6.02, "net_partition", "pg-node-1", {"kind": "replication-only", "clients": "none", "peers": "all"}]
    - [5.0, 32.07, "host_power_off", "pg-node-1", {}]
  probes:
    pg-node-2: [[-0.59, "standby", 1], [35.75, "standby", 2], [36.28, "standby", 2]]
    pg-node-1: [[-0.58, "primary", 1], [6.01, "", 0], [34.92, "standby", 1], [35.7, "primary", 2], [36.25, "primary", 2]]
  lines:
    - [24.44, 31.44, "pg-node-2", "patroni", "INFO: My wal position exceeds maximum replication lag"]
    - [24.49, 31.5, "pg-node-2", "patroni", "INFO: following a different leader because i am not the healthiest node"]
    - [32.29, 33.24, "pg-node-1", "patroni", "WARNING: Postgresql is not running."]
    - [32.34, 32.34, "pg-node-1", "patroni", "INFO: doing crash recovery in a single user mode"]
    - [32.39, 32.39, "pg-node-1", "patroni", "ERROR: Crash recovery finished with code=1"]
    - [32.46, 35.44, "pg-node-2", "patroni", "INFO: My wal position exceeds maximum replication lag"]
    - [32.55, 35.49, "pg-node-2", "patroni", "INFO: following a different leader because i am not the healthiest node"]
    - [34.7, 34.7, "pg-node-1", "postgresql", "[32] LOG:  database system is ready to accept read-only connections"]
    - [35.53, 35.53, "pg-node-1", "patroni", "INFO: promoted self to leader by acquiring session lock"]
    - [35.54, 35.54, "pg-node-1", "postgresql", "[38] LOG:  received promote request"]
    - [35.54, 35.54, "pg-node-1", "postgresql", "[38] LOG:  selected new timeline ID: 2"]
    - [35.55, 35.55, "pg-node-2", "postgresql", "[126] LOG:  started streaming WAL from primary at 0/1000000 on timeline 1"]
    - [35.64, 35.64, "pg-node-1", "postgresql", "[32] LOG:  database system is ready to accept connections"]

primary-loses-power:
  system: patroni
  settings: {"sync": "on", "watchdog": "off", "haproxy.shutdown_sessions": "on", "route": "libpq"}
  kinds: {"etcd-node-1": "dcs"}
  end_s: 45.02
  finding: ["outage", "out for 22.383 s after host_power_off on pg-node-1; 50.517% of ops acknowledged", {"from_s": 5.0, "until_s": 27.39}]
  cause: leader-key-ttl
  faults:
    - [5.0, 27.44, "host_power_off", "pg-node-1", {}]
  probes:
    pg-node-2: [[-0.6, "standby", 1], [26.93, "primary", 2], [45.64, "primary", 2]]
    pg-node-1: [[-0.59, "primary", 1], [6.04, "", 0], [29.82, "standby", 2], [45.67, "standby", 2]]
    pg-node-3: [[-0.59, "standby", 1], [26.92, "standby", 2], [45.66, "standby", 2]]
  lines:
    - [24.51, 26.52, "pg-node-3", "patroni", "INFO: following a different leader because i am not the healthiest node"]
    - [26.46, 26.46, "pg-node-2", "patroni", "WARNING: Request failed to pg-node-1: GET http://172.28.0.11:8008/patroni"]
    - [26.65, 26.65, "pg-node-3", "postgresql", "[181] LOG:  started streaming WAL from primary at 0/1000000 on timeline 1"]
    - [26.65, 26.65, "pg-node-2", "patroni", "INFO: promoted self to leader by acquiring session lock"]
    - [26.67, 26.67, "pg-node-2", "postgresql", "[6] LOG:  received promote request"]
    - [26.68, 26.68, "pg-node-2", "postgresql", "[6] LOG:  selected new timeline ID: 2"]
    - [26.86, 26.86, "pg-node-2", "postgresql", "[5] LOG:  database system is ready to accept connections"]
    - [27.69, 28.64, "pg-node-1", "patroni", "WARNING: Postgresql is not running."]
    - [27.76, 27.76, "pg-node-1", "patroni", "INFO: doing crash recovery in a single user mode"]
    - [27.83, 27.83, "pg-node-1", "patroni", "ERROR: Crash recovery finished with code=1"]
    - [28.78, 28.78, "pg-node-2", "postgresql", "[5] LOG:  parameter \"synchronous_standby_names\" changed to \"\"pg-node-3\"\""]
    - [29.77, 29.77, "pg-node-1", "postgresql", "[44] LOG:  started streaming WAL from primary at 0/1000000 on timeline 1"]

primary-loses-power-and-patroni-logs-only-warnings:
  system: patroni
  settings: {"sync": "off"}
  kinds: {}
  end_s: 70.1
  finding: ["outage", "47.2 s of downtime after host_power_off on db3", {"from_s": 10.4, "until_s": 57.6}]
  cause: leader-key-ttl
  faults:
    - [10.4, 58.3, "host_power_off", "db3", {}]
  probes:
    db1: [[0.0, "standby", 6], [70.0, "standby", 7]]
    db2: [[0.0, "standby", 6], [53.4, "primary", 7], [70.0, "primary", 7]]
    db3: [[0.0, "primary", 6], [11.0, "", 0], [67.1, "standby", 7], [70.0, "standby", 7]]
  lines:
    - [15.4, 15.4, "db2", "etcd", "INFO: 68c500ac94ff2793 became leader at term 5"]
    - [52.6, 52.6, "db2", "postgresql", "[5477-13]  LOG:  received promote request"]
    - [52.8, 52.8, "db2", "patroni", "WARNING: Request failed to db3: GET https://db3:8008/patroni"]

postgres-killed:
  system: patroni
  settings: {"sync": "on", "watchdog": "off", "haproxy.shutdown_sessions": "on", "route": "libpq"}
  kinds: {"etcd-node-1": "dcs"}
  end_s: 16.03
  finding: ["outage", "out for 2.063 s after process_kill on pg-node-1; 84.598% of ops acknowledged", {"from_s": 3.0, "until_s": 5.06}]
  cause: restarted-in-place
  faults:
    - [3.0, 15.02, "process_kill", "pg-node-1", {"process": "postgres"}]
  probes:
    pg-node-2: [[-0.68, "standby", 1], [16.55, "standby", 1]]
    pg-node-3: [[-0.68, "standby", 1], [16.55, "standby", 1]]
    pg-node-1: [[-0.67, "primary", 1], [3.02, "", 0], [4.68, "primary", 1], [16.56, "primary", 1]]
  lines:
    - [3.22, 3.22, "pg-node-1", "patroni", "WARNING: Postgresql is not running."]
    - [3.31, 3.31, "pg-node-1", "patroni", "INFO: starting primary after failure"]
    - [4.56, 4.56, "pg-node-1", "postgresql", "[97] LOG:  database system is ready to accept connections"]
    - [5.05, 5.05, "pg-node-3", "postgresql", "[131] LOG:  started streaming WAL from primary at 0/1000000 on timeline 1"]
    - [5.05, 5.05, "pg-node-2", "postgresql", "[129] LOG:  started streaming WAL from primary at 0/1000000 on timeline 1"]
    - [5.97, 5.97, "pg-node-1", "postgresql", "[97] LOG:  parameter \"synchronous_standby_names\" changed to \"\"pg-node-2\"\""]

asynchronous-partition:
  system: patroni
  settings: {"sync": "off", "watchdog": "off", "haproxy.shutdown_sessions": "on", "route": "libpq"}
  kinds: {"etcd-node-1": "dcs"}
  end_s: 55.02
  finding: ["lost_writes", "2565 of 21192 acknowledged writes are lost, acked 5.060 to 9.628 s in; cause: async (2565)", {"node": "pg-node-1"}]
  write: [5.06, "pg-node-1", 1]
  cause: asynchronous-replication
  faults:
    - [5.01, 45.07, "net_partition", "pg-node-1", {"kind": "isolate", "clients": "none", "peers": "all"}]
  probes:
    pg-node-2: [[-1.95, "standby", 1], [27.15, "primary", 2], [62.76, "primary", 2]]
    pg-node-3: [[-1.94, "standby", 1], [27.05, "standby", 2], [62.76, "standby", 2]]
    pg-node-1: [[-1.71, "primary", 1], [9.62, "", 0], [59.36, "standby", 1], [59.57, "", 0], [61.27, "standby", 2], [62.73, "standby", 2]]
  lines:
    - [9.54, 9.54, "pg-node-1", "patroni", "ERROR: Error communicating with DCS"]
    - [9.54, 9.54, "pg-node-1", "patroni", "INFO: demoting self because DCS is not accessible and I was a leader"]
    - [9.61, 9.61, "pg-node-1", "postgresql", "[5] LOG:  received fast shutdown request"]
    - [26.66, 26.66, "pg-node-3", "patroni", "WARNING: Request failed to pg-node-1: GET http://172.28.0.11:8008/patroni"]
    - [26.67, 26.67, "pg-node-2", "patroni", "WARNING: Request failed to pg-node-1: GET http://172.28.0.11:8008/patroni"]
    - [26.89, 26.89, "pg-node-2", "patroni", "INFO: promoted self to leader by acquiring session lock"]
    - [26.9, 26.9, "pg-node-2", "postgresql", "[11] LOG:  received promote request"]
    - [26.91, 26.91, "pg-node-2", "postgresql", "[11] LOG:  selected new timeline ID: 2"]
    - [26.97, 26.97, "pg-node-3", "postgresql", "[314] LOG:  started streaming WAL from primary at 0/1000000 on timeline 1"]
    - [27.02, 27.02, "pg-node-2", "postgresql", "[5] LOG:  database system is ready to accept connections"]
    - [58.69, 58.69, "pg-node-1", "postgresql", "[5] LOG:  database system is shut down"]
    - [59.22, 61.06, "pg-node-1", "postgresql", "[680] LOG:  database system is ready to accept read-only connections"]
    - [59.28, 59.28, "pg-node-1", "patroni", "INFO: demoted self because DCS is not accessible and I was a leader"]
    - [59.56, 59.56, "pg-node-1", "patroni", "INFO: running pg_rewind from pg-node-2"]
    - [59.56, 59.56, "pg-node-1", "postgresql", "[680] LOG:  received fast shutdown request"]
    - [59.6, 59.6, "pg-node-1", "postgresql", "[680] LOG:  database system is shut down"]
    - [59.61, 59.61, "pg-node-1", "patroni", "INFO: running pg_rewind from pg-node-2 in progress"]
    - [59.63, 59.63, "pg-node-1", "patroni", "INFO: running pg_rewind from dbname=postgres user=postgres host=172.28.0.12 port=5432 target_session_attrs=read-write"]
    - [60.19, 60.19, "pg-node-1", "patroni", "INFO: pg_rewind exit code=0"]
    - [60.19, 60.19, "pg-node-1", "patroni", "WARNING: Postgresql is not running."]
    - [61.08, 61.08, "pg-node-1", "postgresql", "[719] LOG:  started streaming WAL from primary at 0/1000000 on timeline 2"]

manager-killed:
  system: patroni
  settings: {"sync": "quorum", "watchdog": "off", "haproxy.shutdown_sessions": "on", "route": "libpq"}
  kinds: {"etcd-node-1": "dcs"}
  end_s: 38.03
  finding: ["split_brain", "two writers for 10.502 s; 33 writes acknowledged on a timeline already left", {"node": "pg-node-1"}]
  write: [25.47, "pg-node-1", 1]
  cause: manager-down-without-watchdog
  faults:
    - [2.0, 36.02, "process_kill", "pg-node-1", {"process": "manager"}]
    - [15.0, 36.05, "net_partition", "pg-node-2", {"kind": "dcs-only", "clients": "none", "peers": "all"}]
  probes:
    pg-node-3: [[-1.88, "standby", 1], [22.06, "primary", 2], [45.72, "primary", 2]]
    pg-node-2: [[-1.88, "standby", 1], [36.52, "", 0], [39.89, "standby", 2], [45.68, "standby", 2]]
    pg-node-1: [[-1.82, "primary", 1], [36.36, "", 0], [38.74, "standby", 1], [39.7, "", 0], [44.53, "standby", 2], [45.64, "standby", 2]]
  lines:
    - [19.05, 34.08, "pg-node-2", "patroni", "ERROR: Error communicating with DCS"]
    - [19.05, 34.08, "pg-node-2", "patroni", "INFO: DCS is not accessible"]
    - [21.69, 21.69, "pg-node-3", "patroni", "WARNING: Request failed to pg-node-1: GET http://172.28.0.11:8008/patroni"]
    - [21.83, 21.83, "pg-node-3", "postgresql", "[5] LOG:  parameter \"synchronous_standby_names\" changed to \"ANY 1 (\"pg-node-1\",\"pg-node-2\")\""]
    - [21.88, 21.88, "pg-node-3", "patroni", "INFO: promoted self to leader by acquiring session lock"]
    - [21.89, 21.89, "pg-node-3", "postgresql", "[11] LOG:  received promote request"]
    - [21.9, 21.9, "pg-node-3", "postgresql", "[11] LOG:  selected new timeline ID: 2"]
    - [21.96, 21.96, "pg-node-3", "postgresql", "[5] LOG:  database system is ready to accept connections"]
    - [36.3, 36.3, "pg-node-2", "postgresql", "[72] LOG:  started streaming WAL from primary at 0/1000000 on timeline 1"]
    - [36.32, 36.32, "pg-node-1", "postgresql", "[5] LOG:  database system is shut down"]
    - [36.36, 36.39, "pg-node-2", "postgresql", "[11] LOG:  new timeline 2 forked off current database system timeline 1 before current recovery point 0/1B19CE8"]
    - [36.42, 36.42, "pg-node-2", "postgresql", "[5] LOG:  received fast shutdown request"]
    - [36.42, 36.42, "pg-node-2", "patroni", "INFO: running pg_rewind from pg-node-3"]
    - [36.49, 36.49, "pg-node-2", "postgresql", "[5] LOG:  database system is shut down"]
    - [37.13, 38.18, "pg-node-2", "patroni", "INFO: running pg_rewind from pg-node-3 in progress"]
    - [37.46, 37.46, "pg-node-2", "patroni", "INFO: running pg_rewind from dbname=postgres user=postgres host=172.28.0.13 port=5432 target_session_attrs=read-write"]
    - [38.59, 44.3, "pg-node-1", "postgresql", "[110] LOG:  database system is ready to accept read-only connections"]
    - [38.61, 44.33, "pg-node-1", "postgresql", "[125] LOG:  started streaming WAL from primary at 0/1000000 on timeline 1"]
    - [38.64, 39.17, "pg-node-1", "postgresql", "[116] LOG:  new timeline 2 forked off current database system timeline 1 before current recovery point 0/1B19CE8"]
    - [38.72, 38.72, "pg-node-2", "patroni", "INFO: pg_rewind exit code=0"]
    - [38.72, 38.72, "pg-node-2", "patroni", "WARNING: Postgresql is not running."]
    - [39.61, 39.61, "pg-node-1", "patroni", "INFO: running pg_rewind from pg-node-3"]
    - [39.61, 39.61, "pg-node-1", "postgresql", "[110] LOG:  received fast shutdown request"]
    - [39.63, 39.63, "pg-node-1", "postgresql", "[110] LOG:  database system is shut down"]
    - [39.71, 39.71, "pg-node-2", "postgresql", "[88] LOG:  database system is ready to accept read-only connections"]
    - [39.72, 39.72, "pg-node-2", "postgresql", "[100] LOG:  started streaming WAL from primary at 0/1000000 on timeline 2"]
    - [40.13, 41.13, "pg-node-1", "patroni", "INFO: running pg_rewind from pg-node-3 in progress"]
    - [40.67, 40.67, "pg-node-1", "patroni", "INFO: running pg_rewind from dbname=postgres user=postgres host=172.28.0.13 port=5432 target_session_attrs=read-write"]
    - [41.74, 41.74, "pg-node-1", "patroni", "INFO: pg_rewind exit code=0"]
    - [41.76, 41.76, "pg-node-1", "patroni", "WARNING: Postgresql is not running."]
    - [42.03, 42.03, "pg-node-3", "postgresql", "[5] LOG:  parameter \"synchronous_standby_names\" changed to \"ANY 1 (\"pg-node-2\")\""]

pgpool-standby-reboots:
  system: pgpool
  settings: {"pgpool.auto_failback": "off", "haproxy.shutdown_sessions": "on", "route": "pgpool"}
  kinds: {"pgpool": "proxy"}
  end_s: 21.12
  finding: ["outage", "out for 6.200 s after host_restart on pg-node-2; 71.124% of ops acknowledged", {"from_s": 3.16, "until_s": 9.36}]
  cause: standby-health-check-failed
  faults:
    - [3.12, 20.07, "host_restart", "pg-node-2", {}]
  probes:
    pg-node-2: [[-1.29, "standby", 1], [4.2, "", 0], [15.54, "standby", 1], [33.71, "standby", 1]]
    pg-node-3: [[-1.28, "standby", 1], [33.71, "standby", 1]]
    pg-node-1: [[-1.25, "primary", 1], [3.17, "primary", 1], [7.44, "primary", 1], [11.71, "primary", 1], [15.99, "primary", 1], [20.19, "primary", 1], [21.91, "primary", 1], [22.78, "primary", 1], [32.1, "primary", 1], [32.96, "primary", 1], [33.72, "primary", 1]]
  lines:
    - [5.14, 5.14, "pg-node-1", "postgresql", "[16] LOG:  terminating walsender process due to replication timeout"]
    - [5.77, 5.77, "pgpool", "pgpool", "health_check1 pid 54: LOG:  health check retrying on DB node: 1 (round:1)"]
    - [8.14, 8.14, "pgpool", "failover", "pg-node-2, a standby, is detached: nothing to promote"]
    - [8.77, 8.77, "pgpool", "pgpool", "health_check1 pid 54: LOG:  health check failed on node 1 (timeout:1)"]
    - [15.4, 15.4, "pg-node-2", "postgresql", "[22] LOG:  started streaming WAL from primary at 0/1000000 on timeline 1"]

pgpool-standby-stays-detached:
  system: pgpool
  settings: {"pgpool.auto_failback": "off", "haproxy.shutdown_sessions": "on", "route": "pgpool"}
  kinds: {"pgpool": "proxy"}
  end_s: 21.12
  finding: ["rejoin", "pg-node-2 did not rejoin while it was watched", {"node": "pg-node-2"}]
  cause: standby-detached
  faults:
    - [3.12, 20.07, "host_restart", "pg-node-2", {}]
  probes:
    pg-node-2: [[-1.29, "standby", 1], [4.2, "", 0], [15.54, "standby", 1], [33.71, "standby", 1]]
    pg-node-3: [[-1.28, "standby", 1], [33.71, "standby", 1]]
    pg-node-1: [[-1.25, "primary", 1], [3.17, "primary", 1], [7.44, "primary", 1], [11.71, "primary", 1], [15.99, "primary", 1], [20.19, "primary", 1], [21.91, "primary", 1], [22.78, "primary", 1], [32.1, "primary", 1], [32.96, "primary", 1], [33.72, "primary", 1]]
  lines:
    - [5.14, 5.14, "pg-node-1", "postgresql", "[16] LOG:  terminating walsender process due to replication timeout"]
    - [5.77, 5.77, "pgpool", "pgpool", "health_check1 pid 54: LOG:  health check retrying on DB node: 1 (round:1)"]
    - [8.14, 8.14, "pgpool", "failover", "pg-node-2, a standby, is detached: nothing to promote"]
    - [8.77, 8.77, "pgpool", "pgpool", "health_check1 pid 54: LOG:  health check failed on node 1 (timeout:1)"]
    - [15.4, 15.4, "pg-node-2", "postgresql", "[22] LOG:  started streaming WAL from primary at 0/1000000 on timeline 1"]

pgpool-alone-loses-a-standby:
  system: pgpool
  settings: {"pgpool.auto_failback": "off", "route": "pgpool"}
  kinds: {}
  end_s: 125.0
  finding: ["outage", "117.9 s of downtime after net_partition on db3", {"from_s": 2.03, "until_s": 119.94}]
  cause: consensus-never-reached
  faults:
    - [2.03, 115.14, "net_partition", "db3", {"kind": "replication-only", "clients": "none", "peers": "db1"}]
  probes:
    db1: [[-0.5, "primary", 1], [60.0, "primary", 1], [124.0, "primary", 1]]
    db2: [[-0.5, "standby", 1], [124.0, "standby", 1]]
    db3: [[-0.5, "standby", 1], [124.0, "standby", 1]]
  lines:
    - [22.7, 22.7, "db1", "pgpool", "health_check2 pid 4396: LOG:  health check failed on node 2 (timeout:1)"]
    - [110.7, 110.7, "db1", "pgpool", "health_check2 pid 4396: LOG:  degenerate backend request for node_id: 2 from pid [4396], will be handled by watchdog, which is building consensus for request"]

operator-fails-over:
  system: streaming
  settings: {"haproxy.shutdown_sessions": "on", "route": "libpq"}
  kinds: {}
  end_s: 9.04
  finding: ["outage", "out for 2.494 s after process_kill on pg-node-1; 74.033% of ops acknowledged", {"from_s": 2.03, "until_s": 4.52}]
  cause: operator-delay
  faults:
    - [2.0, 9.04, "process_kill", "pg-node-1", {"process": "postgres"}]
  probes:
    pg-node-3: [[-1.91, "standby", 1], [4.49, "standby", 2], [9.69, "standby", 2]]
    pg-node-2: [[-1.86, "standby", 1], [4.07, "primary", 2], [9.62, "primary", 2]]
    pg-node-1: [[-1.84, "primary", 1], [2.04, "", 0], [9.64, "", 0]]
  lines:
    - [2.82, 2.82, "pg-node-1", "operator", "seen in 2 looks: pg-node-1 takes no writes"]
    - [2.82, 2.82, "pg-node-1", "operator", "pg-node-2 leads from now on (term 2)"]
    - [2.82, 2.82, "pg-node-2", "operator", "seen in 2 looks: pg-node-1 takes no writes"]
    - [2.82, 2.82, "pg-node-2", "operator", "pg-node-2 leads from now on (term 2)"]
    - [2.82, 2.82, "pg-node-3", "operator", "seen in 2 looks: pg-node-1 takes no writes"]
    - [2.82, 2.82, "pg-node-3", "operator", "pg-node-2 leads from now on (term 2)"]
    - [3.84, 3.84, "pg-node-2", "postgresql", "[11] LOG:  received promote request"]
    - [3.86, 3.86, "pg-node-2", "postgresql", "[11] LOG:  selected new timeline ID: 2"]
    - [4.38, 4.38, "pg-node-3", "postgresql", "[59] LOG:  started streaming WAL from primary at 0/1000000 on timeline 1"]
    - [6.64, 6.64, "pg-node-2", "postgresql", "[5] LOG:  parameter \"synchronous_standby_names\" changed to \"FIRST 1 (\"pg-node-3\")\""]

slot-invalidated:
  system: patroni
  settings: {"sync": "off", "watchdog": "off", "haproxy.shutdown_sessions": "on", "route": "libpq"}
  kinds: {"etcd-node-1": "dcs"}
  end_s: 11.11
  finding: ["replicas_equal", "the nodes do not agree: 1 missing", {"node": "pg-node-2"}]
  cause: slot-invalidated
  faults:
    - [1.0, 10.06, "host_power_off", "pg-node-2", {}]
    - [3.02, 10.01, "wal_burst", "pg-node-1", {}]
  probes:
    pg-node-2: [[-0.66, "standby", 1], [2.03, "", 0], [11.08, "standby", 1], [26.83, "standby", 1]]
    pg-node-1: [[-0.64, "primary", 1], [3.54, "primary", 1], [7.68, "primary", 1], [11.33, "primary", 1], [12.18, "primary", 1], [13.09, "primary", 1], [13.95, "primary", 1], [14.84, "primary", 1], [25.33, "primary", 1], [26.18, "primary", 1], [26.81, "primary", 1]]
  lines:
    - [3.29, 3.29, "pg-node-1", "postgresql", "[9] DETAIL:  The slot's restart_lsn 0/1B15130 exceeds the limit by 38710992 bytes."]
    - [10.2, 10.2, "pg-node-2", "patroni", "WARNING: Postgresql is not running."]
    - [10.89, 10.89, "pg-node-2", "postgresql", "[29] LOG:  database system is ready to accept read-only connections"]
    - [14.18, 14.18, "pg-node-1", "postgresql", "[9] LOG:  invalidating obsolete replication slot \"pg_node_2\""]
    - [14.18, 14.18, "pg-node-1", "postgresql", "[9] DETAIL:  The slot's restart_lsn 0/1B15130 exceeds the limit by 38710992 bytes."]
    - [14.42, 14.91, "pg-node-1", "postgresql", "[71] ERROR:  can no longer access replication slot \"pg_node_2\""]
    - [14.42, 14.91, "pg-node-1", "postgresql", "[71] DETAIL:  This replication slot has been invalidated due to \"wal_removed\"."]
    - [14.42, 14.91, "pg-node-2", "postgresql", "[129] FATAL:  could not start WAL streaming: ERROR:  can no longer access replication slot \"pg_node_2\""]
    - [15.43, 52.92, "pg-node-2", "postgresql", "[156] LOG:  started streaming WAL from primary at 0/1000000 on timeline 1"]
    - [15.43, 52.92, "pg-node-2", "postgresql", "[156] FATAL:  could not receive data from WAL stream: ERROR:  requested WAL segment 000000010000000000000001 has already been removed"]

pgpool-loses-primary:
  system: pgpool
  settings: {"haproxy.shutdown_sessions": "on", "route": "pgpool"}
  kinds: {"pgpool": "proxy"}
  end_s: 16.0
  finding: ["outage", "out for 6.797 s after net_partition on pg-node-1", {"from_s": 2.02, "until_s": 8.82}]
  cause: health-check-failed
  faults:
    - [2.02, 14.02, "net_partition", "pg-node-1", {"kind": "isolate", "clients": "none", "peers": "pgpool"}]
  probes:
    pg-node-3: [[-1.38, "standby", 1], [37.12, "standby", 1]]
    pg-node-2: [[-1.38, "standby", 1], [8.48, "primary", 2], [37.16, "primary", 2]]
    pg-node-1: [[-1.38, "primary", 1], [16.14, "", 0], [16.98, "standby", 2], [37.12, "standby", 2]]
  lines:
    - [4.12, 4.12, "pgpool", "pgpool", "health_check0 pid 45: LOG:  health check retrying on DB node: 0 (round:1)"]
    - [7.12, 7.12, "pgpool", "pgpool", "health_check0 pid 45: LOG:  health check failed on node 0 (timeout:1)"]
    - [7.91, 7.91, "pgpool", "failover", "pg-node-1 could not be fenced: timed out; Pgpool leads no client to it"]
    - [7.91, 7.91, "pgpool", "failover", "pg-node-2 is promoted"]
    - [8.32, 8.32, "pg-node-2", "postgresql", "[11] LOG:  received promote request"]
    - [8.33, 8.33, "pg-node-2", "postgresql", "[11] LOG:  selected new timeline ID: 2"]
    - [8.49, 8.49, "pg-node-3", "postgresql", "[53] LOG:  started streaming WAL from primary at 0/1000000 on timeline 1"]
    - [8.5, 8.5, "pgpool", "pgpool", "main pid 4: LOG:  find_primary_node_repeatedly: waiting for finding a primary node"]
    - [8.52, 13.84, "pg-node-3", "postgresql", "[11] LOG:  new timeline 2 forked off current database system timeline 1 before current recovery point 0/1B2B0A8"]
    - [8.91, 8.91, "pgpool", "failover", "pg-node-1 does not answer (timed out): left detached"]
    - [11.91, 11.91, "pgpool", "failover", "pg-node-3 is attached"]
    - [14.34, 57.86, "pg-node-3", "postgresql", "[11] LOG:  new timeline 2 forked off current database system timeline 1 before current recovery point 0/1B2B0A8"]
    - [16.11, 16.11, "pg-node-1", "postgresql", "[5] LOG:  received fast shutdown request"]
    - [16.14, 16.14, "pg-node-1", "postgresql", "[5] LOG:  database system is shut down"]
    - [16.77, 16.77, "pg-node-1", "postgresql", "[64] LOG:  started streaming WAL from primary at 0/1000000 on timeline 2"]
    - [16.98, 16.98, "pgpool", "pgpool", "main pid 4: LOG:  find_primary_node_repeatedly: waiting for finding a primary node"]

pgpool-two-writers:
  system: pgpool
  settings: {"haproxy.shutdown_sessions": "on", "route": "pgpool"}
  kinds: {"pgpool": "proxy"}
  end_s: 16.0
  finding: ["split_brain", "two writers for 7.501 s; 76 writes acknowledged on a timeline already left", {"node": "pg-node-1"}]
  write: [8.46, "pg-node-1", 1]
  cause: not-fenced
  faults:
    - [2.02, 14.02, "net_partition", "pg-node-1", {"kind": "isolate", "clients": "none", "peers": "pgpool"}]
  probes:
    pg-node-3: [[-1.38, "standby", 1], [37.12, "standby", 1]]
    pg-node-2: [[-1.38, "standby", 1], [8.48, "primary", 2], [37.16, "primary", 2]]
    pg-node-1: [[-1.38, "primary", 1], [16.14, "", 0], [16.98, "standby", 2], [37.12, "standby", 2]]
  lines:
    - [4.12, 4.12, "pgpool", "pgpool", "health_check0 pid 45: LOG:  health check retrying on DB node: 0 (round:1)"]
    - [7.12, 7.12, "pgpool", "pgpool", "health_check0 pid 45: LOG:  health check failed on node 0 (timeout:1)"]
    - [7.91, 7.91, "pgpool", "failover", "pg-node-1 could not be fenced: timed out; Pgpool leads no client to it"]
    - [7.91, 7.91, "pgpool", "failover", "pg-node-2 is promoted"]
    - [8.32, 8.32, "pg-node-2", "postgresql", "[11] LOG:  received promote request"]
    - [8.33, 8.33, "pg-node-2", "postgresql", "[11] LOG:  selected new timeline ID: 2"]
    - [8.49, 8.49, "pg-node-3", "postgresql", "[53] LOG:  started streaming WAL from primary at 0/1000000 on timeline 1"]
    - [8.5, 8.5, "pgpool", "pgpool", "main pid 4: LOG:  find_primary_node_repeatedly: waiting for finding a primary node"]
    - [8.52, 13.84, "pg-node-3", "postgresql", "[11] LOG:  new timeline 2 forked off current database system timeline 1 before current recovery point 0/1B2B0A8"]
    - [8.91, 8.91, "pgpool", "failover", "pg-node-1 does not answer (timed out): left detached"]
    - [11.91, 11.91, "pgpool", "failover", "pg-node-3 is attached"]
    - [14.34, 57.86, "pg-node-3", "postgresql", "[11] LOG:  new timeline 2 forked off current database system timeline 1 before current recovery point 0/1B2B0A8"]
    - [16.11, 16.11, "pg-node-1", "postgresql", "[5] LOG:  received fast shutdown request"]
    - [16.14, 16.14, "pg-node-1", "postgresql", "[5] LOG:  database system is shut down"]
    - [16.77, 16.77, "pg-node-1", "postgresql", "[64] LOG:  started streaming WAL from primary at 0/1000000 on timeline 2"]
    - [16.98, 16.98, "pgpool", "pgpool", "main pid 4: LOG:  find_primary_node_repeatedly: waiting for finding a primary node"]

repmgr-clients-stay:
  system: repmgr
  settings: {"sync": "off", "haproxy.shutdown_sessions": "on", "route": "libpq"}
  kinds: {}
  end_s: 22.01
  finding: ["outage", "out for 18.961 s after net_partition on pg-node-1", {"from_s": 2.11, "until_s": 21.07}]
  cause: not-fenced
  faults:
    - [2.09, 20.11, "net_partition", "pg-node-1", {"kind": "isolate", "clients": "none", "peers": "all"}]
  probes:
    pg-node-2: [[-1.59, "standby", 1], [12.7, "primary", 2], [27.41, "primary", 2]]
    pg-node-1: [[-1.58, "primary", 1], [21.07, "", 0], [26.18, "standby", 2], [27.4, "standby", 2]]
    pg-node-3: [[-1.56, "standby", 1], [14.76, "standby", 2], [27.4, "standby", 2]]
  lines:
    - [3.3, 3.3, "pg-node-3", "repmgrd", "[WARNING] unable to connect to upstream node \"pg-node-1\" (ID: 11)"]
    - [4.3, 4.3, "pg-node-2", "repmgrd", "[WARNING] unable to connect to upstream node \"pg-node-1\" (ID: 11)"]
    - [5.07, 5.07, "pg-node-1", "postgresql", "[18] LOG:  terminating walsender process due to replication timeout"]
    - [5.08, 5.08, "pg-node-3", "postgresql", "[9] FATAL:  terminating walreceiver due to timeout"]
    - [5.08, 5.08, "pg-node-2", "postgresql", "[9] FATAL:  terminating walreceiver due to timeout"]
    - [9.3, 9.3, "pg-node-3", "repmgrd", "[WARNING] unable to reconnect to node \"pg-node-1\" (ID: 11) after 2 attempts"]
    - [10.3, 10.3, "pg-node-2", "repmgrd", "[WARNING] unable to reconnect to node \"pg-node-1\" (ID: 11) after 2 attempts"]
    - [10.3, 10.3, "pg-node-2", "repmgrd", "[NOTICE] this node is the winner, will now promote itself and inform other nodes"]
    - [12.58, 12.58, "pg-node-2", "postgresql", "[8] LOG:  received promote request"]
    - [12.59, 12.59, "pg-node-2", "postgresql", "[8] LOG:  selected new timeline ID: 2"]
    - [14.72, 14.72, "pg-node-3", "postgresql", "[70] LOG:  started streaming WAL from primary at 0/2000000 on timeline 1"]
    - [21.05, 21.05, "pg-node-1", "postgresql", "[5] LOG:  database system is shut down"]
    - [25.96, 25.96, "pg-node-1", "postgresql", "[125] LOG:  started streaming WAL from primary at 0/2000000 on timeline 2"]

repmgr-failover:
  system: repmgr
  settings: {"sync": "on", "haproxy.shutdown_sessions": "on", "route": "libpq"}
  kinds: {}
  end_s: 21.05
  finding: ["outage", "out for 15.321 s after net_partition on pg-node-1", {"from_s": 2.03, "until_s": 17.36}]
  cause: reconnect-attempts
  faults:
    - [2.02, 21.05, "net_partition", "pg-node-1", {"kind": "isolate", "clients": "none", "peers": "all"}]
  probes:
    pg-node-2: [[-0.56, "standby", 1], [12.47, "primary", 2], [21.73, "primary", 2]]
    pg-node-3: [[-0.53, "standby", 1], [14.46, "standby", 2], [21.71, "standby", 2]]
    pg-node-1: [[-0.53, "primary", 1], [3.72, "primary", 1], [8.02, "primary", 1], [12.26, "primary", 1], [16.43, "primary", 1], [20.58, "primary", 1], [21.71, "primary", 1]]
  lines:
    - [3.42, 21.51, "pg-node-1", "processes", "a commit waits for a synchronous standby: postgres: repmgr: appuser appdb 172.28.0.14(47092) INSERT waiting for 0/2026128"]
    - [4.08, 4.08, "pg-node-2", "repmgrd", "[WARNING] unable to connect to upstream node \"pg-node-1\" (ID: 11)"]
    - [4.08, 4.08, "pg-node-3", "repmgrd", "[WARNING] unable to connect to upstream node \"pg-node-1\" (ID: 11)"]
    - [5.01, 5.01, "pg-node-1", "postgresql", "[18] LOG:  terminating walsender process due to replication timeout"]
    - [5.02, 5.02, "pg-node-2", "postgresql", "[9] FATAL:  terminating walreceiver due to timeout"]
    - [5.03, 5.03, "pg-node-3", "postgresql", "[9] FATAL:  terminating walreceiver due to timeout"]
    - [10.08, 10.08, "pg-node-2", "repmgrd", "[WARNING] unable to reconnect to node \"pg-node-1\" (ID: 11) after 2 attempts"]
    - [10.08, 10.08, "pg-node-2", "repmgrd", "[NOTICE] this node is the winner, will now promote itself and inform other nodes"]
    - [10.08, 10.08, "pg-node-3", "repmgrd", "[WARNING] unable to reconnect to node \"pg-node-1\" (ID: 11) after 2 attempts"]
    - [12.4, 12.4, "pg-node-2", "postgresql", "[8] LOG:  received promote request"]
    - [12.4, 12.4, "pg-node-2", "postgresql", "[8] LOG:  selected new timeline ID: 2"]
    - [14.42, 14.42, "pg-node-3", "postgresql", "[77] LOG:  started streaming WAL from primary at 0/2000000 on timeline 1"]

repmgr-two-writers:
  system: repmgr
  settings: {"sync": "off", "haproxy.shutdown_sessions": "on", "route": "libpq"}
  kinds: {}
  end_s: 22.01
  finding: ["split_brain", "two writers for 8.257 s; 248 writes acknowledged on a timeline already left", {"node": "pg-node-1"}]
  write: [12.76, "pg-node-1", 1]
  cause: not-fenced
  faults:
    - [2.09, 20.11, "net_partition", "pg-node-1", {"kind": "isolate", "clients": "none", "peers": "all"}]
  probes:
    pg-node-2: [[-1.59, "standby", 1], [12.7, "primary", 2], [27.41, "primary", 2]]
    pg-node-1: [[-1.58, "primary", 1], [21.07, "", 0], [26.18, "standby", 2], [27.4, "standby", 2]]
    pg-node-3: [[-1.56, "standby", 1], [14.76, "standby", 2], [27.4, "standby", 2]]
  lines:
    - [3.3, 3.3, "pg-node-3", "repmgrd", "[WARNING] unable to connect to upstream node \"pg-node-1\" (ID: 11)"]
    - [4.3, 4.3, "pg-node-2", "repmgrd", "[WARNING] unable to connect to upstream node \"pg-node-1\" (ID: 11)"]
    - [5.07, 5.07, "pg-node-1", "postgresql", "[18] LOG:  terminating walsender process due to replication timeout"]
    - [5.08, 5.08, "pg-node-3", "postgresql", "[9] FATAL:  terminating walreceiver due to timeout"]
    - [5.08, 5.08, "pg-node-2", "postgresql", "[9] FATAL:  terminating walreceiver due to timeout"]
    - [9.3, 9.3, "pg-node-3", "repmgrd", "[WARNING] unable to reconnect to node \"pg-node-1\" (ID: 11) after 2 attempts"]
    - [10.3, 10.3, "pg-node-2", "repmgrd", "[WARNING] unable to reconnect to node \"pg-node-1\" (ID: 11) after 2 attempts"]
    - [10.3, 10.3, "pg-node-2", "repmgrd", "[NOTICE] this node is the winner, will now promote itself and inform other nodes"]
    - [12.58, 12.58, "pg-node-2", "postgresql", "[8] LOG:  received promote request"]
    - [12.59, 12.59, "pg-node-2", "postgresql", "[8] LOG:  selected new timeline ID: 2"]
    - [14.72, 14.72, "pg-node-3", "postgresql", "[70] LOG:  started streaming WAL from primary at 0/2000000 on timeline 1"]
    - [21.05, 21.05, "pg-node-1", "postgresql", "[5] LOG:  database system is shut down"]
    - [25.96, 25.96, "pg-node-1", "postgresql", "[125] LOG:  started streaming WAL from primary at 0/2000000 on timeline 2"]

no-rewind:
  system: patroni
  settings: {"sync": "off", "watchdog": "off", "haproxy.shutdown_sessions": "on", "route": "libpq"}
  kinds: {"etcd-node-1": "dcs"}
  end_s: 28.0
  finding: ["replicas_equal", "the nodes do not agree: 1 missing", {"node": "pg-node-1"}]
  cause: timeline-forked
  faults:
    - [2.02, 24.27, "net_partition", "pg-node-1", {"kind": "isolate", "clients": "none", "peers": "all"}]
  probes:
    pg-node-2: [[-0.44, "standby", 1], [23.95, "primary", 2], [37.12, "primary", 2]]
    pg-node-1: [[-0.43, "primary", 1], [6.51, "", 0], [25.9, "standby", 1], [37.14, "standby", 1]]
  lines:
    - [6.45, 6.45, "pg-node-1", "patroni", "INFO: demoting self because DCS is not accessible and I was a leader"]
    - [6.45, 6.45, "pg-node-1", "patroni", "ERROR: Error communicating with DCS"]
    - [6.46, 6.46, "pg-node-1", "postgresql", "[5] LOG:  received fast shutdown request"]
    - [23.69, 23.69, "pg-node-2", "patroni", "WARNING: Request failed to pg-node-1: GET http://172.28.0.11:8008/patroni"]
    - [23.84, 23.84, "pg-node-2", "patroni", "INFO: promoted self to leader by acquiring session lock"]
    - [23.84, 23.84, "pg-node-2", "postgresql", "[11] LOG:  received promote request"]
    - [23.85, 23.85, "pg-node-2", "postgresql", "[11] LOG:  selected new timeline ID: 2"]
    - [23.88, 23.88, "pg-node-2", "postgresql", "[5] LOG:  database system is ready to accept connections"]
    - [25.35, 25.35, "pg-node-1", "postgresql", "[5] LOG:  database system is shut down"]
    - [25.77, 25.77, "pg-node-1", "postgresql", "[264] LOG:  database system is ready to accept read-only connections"]
    - [25.91, 25.91, "pg-node-1", "patroni", "INFO: demoted self because DCS is not accessible and I was a leader"]
    - [26.05, 26.05, "pg-node-1", "postgresql", "[279] LOG:  started streaming WAL from primary at 0/1000000 on timeline 1"]
    - [26.07, 55.06, "pg-node-1", "postgresql", "[270] LOG:  new timeline 2 forked off current database system timeline 1 before current recovery point 0/1B19A08"]

haproxy-check-fails:
  system: patroni
  settings: {"sync": "on", "watchdog": "off", "haproxy.shutdown_sessions": "on", "route": "haproxy"}
  kinds: {"etcd-node-1": "dcs", "haproxy": "proxy"}
  end_s: 11.0
  finding: ["outage", "out for 5.420 s after process_pause on pg-node-1", {"from_s": 3.43, "until_s": 8.85}]
  cause: proxy-health-check-failed
  faults:
    - [1.01, 8.01, "process_pause", "pg-node-1", {"process": "manager"}]
  probes:
    pg-node-1: [[-0.76, "primary", 1], [3.4, "primary", 1], [7.55, "primary", 1], [11.16, "primary", 1], [11.47, "primary", 1]]
    pg-node-2: [[-0.75, "standby", 1], [11.45, "standby", 1]]
  lines:
    - [3.4, 3.4, "haproxy", "haproxy", "Server write/pg-node-1 is DOWN, reason: Layer7 timeout, check duration: 1000ms. 0 active and 0 backup servers left. 2 sessions active, 0 requeued, 0 remaining in queue."]
    - [3.4, 3.4, "haproxy", "haproxy", "proxy write has no server available!"]
    - [8.66, 8.66, "haproxy", "haproxy", "Server write/pg-node-1 is UP, reason: Layer7 check passed, code: 200, check duration: 1ms. 1 active and 0 backup servers online. 0 sessions requeued, 0 total in queue."]

standby-cut-off:
  system: patroni
  settings: {"sync": "strict", "watchdog": "off", "haproxy.shutdown_sessions": "on", "route": "libpq"}
  kinds: {"etcd-node-1": "dcs"}
  end_s: 12.0
  finding: ["outage", "out for 6.515 s after net_partition on pg-node-1", {"from_s": 1.06, "until_s": 7.57}]
  cause: synchronous-standby-wait-none-left
  faults:
    - [1.02, 7.05, "net_partition", "pg-node-1", {"kind": "replication-only", "clients": "none", "peers": "all"}]
  probes:
    pg-node-2: [[-0.7, "standby", 1], [12.5, "standby", 1]]
    pg-node-1: [[-0.7, "primary", 1], [3.51, "primary", 1], [7.7, "primary", 1], [11.88, "primary", 1], [12.53, "primary", 1]]
  lines:
    - [2.3, 7.33, "pg-node-1", "processes", "a commit waits for a synchronous standby: postgres: patroni: appuser appdb 172.28.0.14(54156) INSERT waiting for 0/1B15420"]

repmgr-check-hangs:
  system: repmgr
  settings: {"sync": "on", "repmgr.connection_check_type": "query", "repmgr.conninfo": "connect_timeout=2", "haproxy.shutdown_sessions": "on", "route": "libpq"}
  kinds: {}
  end_s: 42.0
  finding: ["outage", "out for 38.595 s after net_partition on pg-node-1", {"from_s": 3.04, "until_s": 41.63}]
  cause: connection-check-hung
  faults:
    - [3.02, 38.02, "net_partition", "pg-node-1", {"kind": "isolate", "clients": "cut", "peers": "all"}]
  probes:
    pg-node-2: [[-0.6, "standby", 1], [42.9, "standby", 1]]
    pg-node-1: [[-0.58, "primary", 1], [3.68, "primary", 1], [7.89, "primary", 1], [12.23, "primary", 1], [16.51, "primary", 1], [20.78, "primary", 1], [25.05, "primary", 1], [29.31, "primary", 1], [33.58, "primary", 1], [37.88, "primary", 1], [42.19, "primary", 1], [42.88, "primary", 1]]
    pg-node-3: [[-0.57, "standby", 1], [42.96, "standby", 1]]
  lines:
    - [6.02, 6.02, "pg-node-1", "postgresql", "[17] LOG:  terminating walsender process due to replication timeout"]
    - [6.02, 6.02, "pg-node-3", "postgresql", "[9] FATAL:  terminating walreceiver due to timeout"]
    - [6.02, 6.02, "pg-node-2", "postgresql", "[9] FATAL:  terminating walreceiver due to timeout"]
    - [39.55, 41.56, "pg-node-1", "processes", "a commit waits for a synchronous standby: postgres: repmgr: appuser appdb 172.28.0.14(52584) INSERT waiting for 0/202B2F0"]
    - [41.63, 41.63, "pg-node-2", "postgresql", "[42] LOG:  started streaming WAL from primary at 0/2000000 on timeline 1"]
    - [41.63, 41.63, "pg-node-3", "postgresql", "[42] LOG:  started streaming WAL from primary at 0/2000000 on timeline 1"]

haproxy-keeps-sessions:
  system: patroni
  settings: {"sync": "on", "watchdog": "off", "haproxy.shutdown_sessions": "off", "route": "haproxy"}
  kinds: {"etcd-node-1": "dcs", "haproxy": "proxy"}
  end_s: 45.01
  finding: ["outage", "libpq-documented: out for 41.987 s after net_partition on pg-node-1, not over when the load ended", {"from_s": 3.02, "until_s": 45.01}]
  cause: proxy-kept-sessions
  faults:
    - [3.02, 45.01, "net_partition", "pg-node-1", {"kind": "isolate", "clients": "cut", "peers": "all"}]
  probes:
    pg-node-2: [[-1.47, "standby", 1], [25.1, "standby", 2], [65.9, "standby", 2]]
    pg-node-1: [[-1.46, "primary", 1], [7.27, "", 0], [61.78, "standby", 1], [61.88, "", 0], [64.13, "standby", 2], [65.98, "standby", 2]]
    pg-node-3: [[-1.44, "standby", 1], [25.13, "primary", 2], [65.97, "primary", 2]]
  lines:
    - [4.48, 4.48, "haproxy", "haproxy", "Server write/pg-node-1 is DOWN, reason: Layer4 timeout, check duration: 502ms. 0 active and 0 backup servers left. 4 sessions active, 0 requeued, 0 remaining in queue."]
    - [4.48, 4.48, "haproxy", "haproxy", "proxy write has no server available!"]
    - [7.25, 7.25, "pg-node-1", "patroni", "INFO: demoting self because DCS is not accessible and I was a leader"]
    - [7.25, 7.25, "pg-node-1", "patroni", "ERROR: Error communicating with DCS"]
    - [7.26, 7.26, "pg-node-1", "postgresql", "[5] LOG:  received fast shutdown request"]
    - [22.85, 24.83, "pg-node-2", "patroni", "INFO: following a different leader because i am not the healthiest node"]
    - [24.81, 24.81, "pg-node-3", "patroni", "WARNING: Request failed to pg-node-1: GET http://172.28.0.11:8008/patroni"]
    - [24.93, 24.93, "pg-node-2", "postgresql", "[90] LOG:  started streaming WAL from primary at 0/1000000 on timeline 1"]
    - [24.99, 24.99, "pg-node-3", "patroni", "INFO: promoted self to leader by acquiring session lock"]
    - [24.99, 24.99, "pg-node-3", "postgresql", "[11] LOG:  received promote request"]
    - [25.0, 25.0, "pg-node-3", "postgresql", "[11] LOG:  selected new timeline ID: 2"]
    - [25.0, 25.0, "haproxy", "haproxy", "Server write/pg-node-3 is UP, reason: Layer7 check passed, code: 200, check duration: 4ms. 1 active and 0 backup servers online. 0 sessions requeued, 0 total in queue."]
    - [25.03, 25.03, "pg-node-3", "postgresql", "[5] LOG:  database system is ready to accept connections"]
    - [27.09, 27.09, "pg-node-3", "postgresql", "[5] LOG:  parameter \"synchronous_standby_names\" changed to \"\"pg-node-2\"\""]
    - [61.17, 61.17, "pg-node-1", "postgresql", "[5] LOG:  database system is shut down"]
    - [61.6, 63.92, "pg-node-1", "postgresql", "[499] LOG:  database system is ready to accept read-only connections"]
    - [61.62, 61.62, "pg-node-1", "patroni", "INFO: demoted self because DCS is not accessible and I was a leader"]
    - [61.83, 61.83, "pg-node-1", "patroni", "INFO: running pg_rewind from pg-node-3"]
    - [61.87, 61.87, "pg-node-1", "postgresql", "[499] LOG:  received fast shutdown request"]
    - [61.87, 62.92, "pg-node-1", "patroni", "INFO: running pg_rewind from pg-node-3 in progress"]
    - [61.88, 61.88, "pg-node-1", "postgresql", "[499] LOG:  database system is shut down"]
    - [62.89, 62.89, "pg-node-1", "patroni", "INFO: running pg_rewind from dbname=postgres user=postgres host=172.28.0.13 port=5432 target_session_attrs=read-write"]
    - [63.33, 63.33, "pg-node-1", "patroni", "INFO: pg_rewind exit code=0"]
    - [63.33, 63.33, "pg-node-1", "patroni", "WARNING: Postgresql is not running."]
    - [63.93, 63.93, "pg-node-1", "postgresql", "[540] LOG:  started streaming WAL from primary at 0/1000000 on timeline 2"]

dcs-lost:
  system: patroni
  settings: {"sync": "on", "watchdog": "off", "haproxy.shutdown_sessions": "on", "route": "libpq"}
  kinds: {"etcd-node-1": "dcs"}
  end_s: 17.0
  finding: ["outage", "out for 8.070 s after dcs_kill on etcd-node-1", {"from_s": 4.47, "until_s": 12.54}]
  cause: demoted-on-dcs-loss
  standbys: {"pg-node-2": "no-dcs"}
  faults:
    - [1.01, 11.06, "dcs_kill", "etcd-node-1", {}]
  probes:
    pg-node-2: [[-1.15, "standby", 1], [12.47, "standby", 2], [17.5, "standby", 2]]
    pg-node-1: [[-0.99, "primary", 1], [4.48, "", 0], [6.44, "standby", 1], [12.49, "primary", 2], [17.53, "primary", 2]]
  lines:
    - [4.41, 9.44, "pg-node-1", "patroni", "ERROR: Error communicating with DCS"]
    - [4.41, 4.41, "pg-node-1", "patroni", "INFO: demoting self because DCS is not accessible and I was a leader"]
    - [4.43, 4.43, "pg-node-1", "postgresql", "[5] LOG:  received fast shutdown request"]
    - [4.52, 4.52, "pg-node-1", "postgresql", "[5] LOG:  database system is shut down"]
    - [5.02, 11.02, "pg-node-2", "patroni", "ERROR: Error communicating with DCS"]
    - [5.02, 11.02, "pg-node-2", "patroni", "INFO: DCS is not accessible"]
    - [6.38, 6.38, "pg-node-1", "postgresql", "[93] LOG:  database system is ready to accept read-only connections"]
    - [6.43, 6.43, "pg-node-1", "patroni", "INFO: demoted self because DCS is not accessible and I was a leader"]
    - [6.52, 6.52, "pg-node-2", "postgresql", "[95] LOG:  started streaming WAL from primary at 0/1000000 on timeline 1"]
    - [9.45, 9.45, "pg-node-1", "patroni", "INFO: DCS is not accessible"]
    - [12.25, 12.25, "pg-node-1", "patroni", "INFO: promoted self to leader because I had the session lock"]
    - [12.25, 12.25, "pg-node-1", "postgresql", "[99] LOG:  received promote request"]
    - [12.25, 12.25, "pg-node-1", "postgresql", "[99] LOG:  selected new timeline ID: 2"]
    - [12.41, 12.41, "pg-node-1", "postgresql", "[93] LOG:  database system is ready to accept connections"]
    - [14.36, 14.36, "pg-node-1", "postgresql", "[93] LOG:  parameter \"synchronous_standby_names\" changed to \"\"pg-node-2\"\""]

pgbouncer-login-retry:
  system: patroni
  settings: {"sync": "on", "watchdog": "off", "haproxy.shutdown_sessions": "on", "route": "pgbouncer"}
  kinds: {"etcd-node-1": "dcs", "haproxy": "proxy", "pgbouncer": "proxy"}
  end_s: 20.01
  finding: ["outage", "out for 15.126 s after switchover on pg-node-1; overload is not the cause: it explains at most 10.0 s of the excess of 10.1 s", {"from_s": 1.57, "until_s": 16.7}]
  cause: pooler-login-retry
  faults:
    - [1.09, 3.29, "switchover", "pg-node-1", {}]
  probes:
    pg-node-1: [[-1.28, "primary", 1], [1.64, "", 0], [7.25, "standby", 2], [21.07, "standby", 2]]
    pg-node-2: [[-1.28, "standby", 1], [3.35, "primary", 2], [21.03, "primary", 2]]
  lines:
    - [1.35, 1.35, "pg-node-1", "patroni", "INFO: Demoting self (graceful)"]
    - [1.54, 1.54, "pg-node-1", "postgresql", "[5] LOG:  received fast shutdown request"]
    - [1.62, 2.89, "pgbouncer", "pgbouncer", "[2] WARNING C-0x558c757e6fe0: appdb/appuser@172.28.0.16:33936 pooler error: server login has been failing, try again later (server_login_retry)"]
    - [1.65, 1.65, "pg-node-1", "postgresql", "[5] LOG:  database system is shut down"]
    - [2.78, 2.78, "pg-node-1", "patroni", "INFO: Leader key released"]
    - [2.9, 2.9, "haproxy", "haproxy", "Server write/pg-node-2 is UP, reason: Layer7 check passed, code: 200, check duration: 59ms. 2 active and 0 backup servers online. 0 sessions requeued, 0 total in queue."]
    - [3.05, 3.05, "haproxy", "haproxy", "Server write/pg-node-1 is DOWN, reason: Layer7 wrong status, code: 503, info: \"Service Unavailable\", check duration: 1ms. 1 active and 0 backup servers left. 0 sessions active, 0 requeued, 0"]
    - [3.06, 3.06, "pg-node-2", "patroni", "INFO: promoted self to leader by acquiring session lock"]
    - [3.14, 3.14, "pg-node-2", "postgresql", "[11] LOG:  received promote request"]
    - [3.14, 3.14, "pg-node-2", "postgresql", "[11] LOG:  selected new timeline ID: 2"]
    - [3.25, 3.25, "pg-node-2", "postgresql", "[5] LOG:  database system is ready to accept connections"]
    - [3.59, 16.36, "pgbouncer", "pgbouncer", "[2] WARNING C-0x558c757e6fe0: appdb/appuser@172.28.0.16:57158 pooler error: server login has been failing, try again later (server_login_retry)"]
    - [6.97, 6.97, "pg-node-1", "postgresql", "[83] LOG:  database system is ready to accept read-only connections"]
    - [7.08, 7.08, "pg-node-1", "postgresql", "[91] LOG:  started streaming WAL from primary at 0/1000000 on timeline 1"]
    - [8.5, 8.5, "pg-node-2", "postgresql", "[5] LOG:  parameter \"synchronous_standby_names\" changed to \"\"pg-node-1\"\""]
    - [13.58, 16.32, "pgbouncer", "pgbouncer", "[2] WARNING C-0x558c757e7240: appdb/appuser@172.28.0.16:50548 pooler error: server login has been failing, try again later (server_login_retry)"]

disk-full-without-failover:
  system: patroni
  settings: {"sync": "off", "watchdog": "off", "haproxy.shutdown_sessions": "on", "route": "libpq"}
  kinds: {"etcd-node-1": "dcs"}
  end_s: 16.0
  finding: ["outage", "out for 9.091 s after wal_full on pg-node-1", {"from_s": 1.08, "until_s": 10.17}]
  cause: disk-full-restarted-in-place
  faults:
    - [1.04, 9.12, "wal_full", "pg-node-1", {}]
  probes:
    pg-node-1: [[-1.64, "primary", 1], [1.13, "", 0], [9.13, "standby", 1], [9.98, "primary", 2], [16.56, "primary", 2]]
  lines:
    - [1.07, 1.07, "pg-node-1", "postgresql", "[49] PANIC:  could not write to log file \"000000010000000000000001\" at offset 11624448, length 8192: No space left on device"]
    - [1.07, 1.07, "pg-node-1", "postgresql", "[5] LOG:  client backend (PID 49) was terminated by signal 6: Aborted"]
    - [2.69, 2.69, "pg-node-1", "postgresql", "[53] FATAL:  could not write to file \"pg_wal/xlogtemp.53\": No space left on device"]
    - [2.7, 2.7, "pg-node-1", "postgresql", "[5] LOG:  database system is shut down"]
    - [2.97, 2.97, "pg-node-1", "patroni", "INFO: PostgreSQL is still starting up, 300 seconds until timeout"]
    - [3.2, 5.19, "pg-node-1", "patroni", "WARNING: Postgresql is not running."]
    - [3.32, 3.32, "pg-node-1", "patroni", "INFO: doing crash recovery in a single user mode"]
    - [4.61, 4.61, "pg-node-1", "postgresql", "[87] FATAL:  could not write to file \"pg_wal/xlogtemp.87\": No space left on device"]
    - [4.61, 4.61, "pg-node-1", "patroni", "ERROR: Crash recovery finished with code=1"]
    - [5.29, 5.29, "pg-node-1", "patroni", "INFO: starting as readonly because i had the session lock"]
    - [9.04, 9.04, "pg-node-1", "postgresql", "[93] LOG:  database system is ready to accept read-only connections"]
    - [9.81, 9.81, "pg-node-1", "patroni", "INFO: promoted self to leader because I had the session lock"]
    - [9.81, 9.81, "pg-node-1", "postgresql", "[99] LOG:  received promote request"]
    - [9.82, 9.82, "pg-node-1", "postgresql", "[99] LOG:  selected new timeline ID: 2"]
    - [9.92, 9.92, "pg-node-1", "postgresql", "[93] LOG:  database system is ready to accept connections"]

archive-gap:
  system: patroni
  settings: {"sync": "on", "watchdog": "off", "haproxy.shutdown_sessions": "on", "route": "libpq"}
  kinds: {"etcd-node-1": "dcs"}
  end_s: 46.72
  finding: ["restorable", "the backup cannot be restored: the archive ends at 0/3000000, 16941560 bytes before what the primary had written by then, 0/40281F8: what is between i", {}]
  cause: archive-gap
  faults:
    - [1.18, 3.89, "backup", "pg-node-1", {}]
    - [8.0, 45.66, "archive_silent", "pg-node-1", {}]
    - [10.03, 10.17, "wal_burst", "pg-node-1", {}]
    - [14.0, 42.06, "host_power_off", "pg-node-1", {}]
  probes:
    pg-node-2: [[-0.96, "standby", 1], [36.42, "primary", 2], [47.4, "primary", 2]]
    pg-node-1: [[-0.96, "primary", 1], [15.02, "", 0], [45.42, "standby", 2], [47.39, "standby", 2]]
    pg-node-3: [[-0.96, "standby", 1], [36.52, "standby", 2], [47.39, "standby", 2]]
  lines:
    - [34.03, 36.0, "pg-node-3", "patroni", "INFO: following a different leader because i am not the healthiest node"]
    - [35.98, 35.98, "pg-node-2", "patroni", "WARNING: Request failed to pg-node-1: GET http://172.28.0.11:8008/patroni"]
    - [36.16, 36.16, "pg-node-2", "patroni", "INFO: promoted self to leader by acquiring session lock"]
    - [36.18, 36.18, "pg-node-2", "postgresql", "[8] LOG:  received promote request"]
    - [36.22, 36.22, "pg-node-3", "postgresql", "[139] LOG:  started streaming WAL from primary at 0/4000000 on timeline 1"]
    - [36.29, 36.29, "pg-node-2", "postgresql", "[8] LOG:  selected new timeline ID: 2"]
    - [36.34, 36.34, "pg-node-2", "postgresql", "[5] LOG:  database system is ready to accept connections"]
    - [37.39, 37.39, "pg-node-2", "postgresql", "[5] LOG:  parameter \"synchronous_standby_names\" changed to \"\"pg-node-3\"\""]
    - [42.27, 42.93, "pg-node-1", "patroni", "WARNING: Postgresql is not running."]
    - [42.33, 42.33, "pg-node-1", "patroni", "INFO: doing crash recovery in a single user mode"]
    - [42.41, 42.41, "pg-node-1", "patroni", "ERROR: Crash recovery finished with code=1"]
    - [45.18, 45.18, "pg-node-1", "postgresql", "[35] LOG:  database system is ready to accept read-only connections"]
    - [45.27, 45.27, "pg-node-1", "postgresql", "[60] LOG:  started streaming WAL from primary at 0/4000000 on timeline 2"]

quorum-switchover:
  system: patroni
  settings: {"sync": "quorum", "watchdog": "off", "route": "libpq"}
  kinds: {"etcd-node-1": "dcs"}
  end_s: 40.0
  finding: ["outage", "out for 28.633 s after switchover on pg-node-1", {"from_s": 5.35, "until_s": 33.98}]
  cause: switchover-without-quorum
  faults:
    - [3.02, 33.02, "net_partition", "pg-node-2", {"kind": "two-way", "peers": "pg-node-3"}]
    - [5.06, 40.0, "switchover", "pg-node-1", {}]
  probes:
    pg-node-1: [[0, "primary", 1], [5.4, "", 0], [9.2, "standby", 1]]
    pg-node-2: [[0, "standby", 1], [33.97, "primary", 2]]
    pg-node-3: [[0, "standby", 1]]
  lines:
    - [5.07, 5.07, "pg-node-1", "patroni", "INFO: received switchover request with leader=pg-node-1 candidate=None scheduled_at=None"]
    - [5.29, 5.29, "pg-node-1", "patroni", "INFO: switchover: demoting myself"]
    - [8.5, 31.8, "pg-node-2", "patroni", "WARNING: Request failed to pg-node-3: GET http://172.28.0.13:8008/patroni"]
    - [8.6, 31.9, "pg-node-2", "patroni", "INFO: following a different leader because i am not the healthiest node"]

frozen-primary-wakes:
  system: patroni
  settings: {"sync": "off", "watchdog": "off", "route": "haproxy"}
  kinds: {}
  end_s: 40.0
  finding: ["split_brain", "two writers for 0.989 s; 11 writes acknowledged on a timeline already left", {"node": "db1"}]
  write: [32.19, "db1", 1]
  cause: woke-as-primary
  faults:
    - [2.07, 32.08, "host_frozen", "db1", {}]
  probes:
    db1: [[0.0, "primary", 1], [2.5, "", 0], [32.2, "primary", 1], [33.2, "", 0], [38.0, "standby", 2]]
    db2: [[0.0, "standby", 1], [28.4, "primary", 2], [40.0, "primary", 2]]
  lines:
    - [28.23, 28.23, "db2", "patroni", "INFO: promoted self to leader by acquiring session lock"]

standby-restores-the-old-timeline:
  system: patroni
  settings: {"sync": "off", "route": "pgbouncer"}
  kinds: {}
  end_s: 109.3
  finding: ["recovery", "timed out after 40 s waiting for cluster as-written to become healthy; last seen: db3 is not streaming", {}]
  cause: old-timeline-from-archive
  faults:
    - [23.0, 51.5, "host_power_off", "db2", {}]
  probes:
    db1: [[10.9, "standby", 3], [51.2, "primary", 4], [160.0, "primary", 4]]
    db2: [[7.6, "primary", 3], [23.1, "", 0], [62.0, "standby", 4], [160.0, "standby", 4]]
    db3: [[7.6, "standby", 3], [160.0, "standby", 3]]
  lines:
    - [50.5, 50.5, "db3", "patroni", "INFO: following new leader after trying and failing to obtain lock"]
    - [56.2, 56.2, "db3", "postgresql", "[4399] LOG:  restored log file \"000000030000000000000005\" from archive"]
    - [56.4, 160.0, "db3", "postgresql", "[4399] LOG:  new timeline 4 forked off current database system timeline 3 before current recovery point 0/6000000"]

virtual-address-after-a-brief-partition:
  system: patroni
  settings: {"sync": "off", "route": "pgbouncer"}
  kinds: {}
  end_s: 62.0
  finding: ["outage", "at least 57.2 s of downtime after net_partition on db1", {"from_s": 4.8, "until_s": 62.0}]
  cause: virtual-ip-not-announced
  faults:
    - [2.1, 7.1, "net_partition", "db1", {}]
  probes:
    db1: [[-0.5, "primary", 2], [62.0, "primary", 2]]
    db2: [[-0.5, "standby", 2], [62.0, "standby", 2]]
  lines:
    - [4.8, 4.8, "db2", "keepalived", "(database) Entering MASTER STATE"]
    - [6.8, 61.9, "", "client", "not sent: no connection within 2 s"]
    - [7.2, 7.2, "db2", "keepalived", "(database) Master received advert from 192.0.2.11 with higher priority 103, ours 102"]
    - [7.2, 7.2, "db2", "keepalived", "(database) Entering BACKUP STATE"]

former-primary-takes-the-key-back:
  system: patroni
  settings: {"sync": "on", "version.Patroni": "3.0.2"}
  kinds: {}
  end_s: 72.0
  finding: ["lost_writes", "31 of 1,077 committed writes were lost", {}]
  write: [34.6, "db2", 3]
  cause: leader-key-overwritten
  faults:
    - [2.1, 35.4, "net_partition", "db1", {}]
  probes:
    db1: [[-0.5, "primary", 2], [18.0, "", 0], [29.5, "standby", 2], [39.9, "primary", 4], [72.0, "primary", 4]]
    db2: [[-0.5, "standby", 2], [34.6, "primary", 3], [36.0, "", 0]]
  lines:
    - [33.6, 33.6, "db2", "patroni", "INFO: promoted self to leader by acquiring session lock"]
    - [35.9, 35.9, "db2", "patroni", "INFO: demoting self because I do not have the lock and I was a leader"]
    - [39.1, 39.1, "db1", "patroni", "INFO: promoted self to leader because I had the session lock"]

former-primary-takes-the-key-back-and-cannot-start:
  system: patroni
  settings: {"sync": "off", "version.Patroni": "3.0.2"}
  kinds: {}
  end_s: 83.0
  finding: ["outage", "at least 68.0 s of downtime after net_partition on db1", {"from_s": 15.0, "until_s": 83.0}]
  cause: leader-key-taken-back
  faults:
    - [3.9, 42.0, "net_partition", "db1", {}]
  probes:
    db1: [[-0.5, "primary", 2], [15.5, "", 0]]
    db2: [[-0.5, "standby", 2], [39.9, "primary", 3], [46.0, "", 0], [51.0, "standby", 3]]
  lines:
    - [39.2, 39.2, "db2", "patroni", "INFO: promoted self to leader by acquiring session lock"]
    - [45.7, 45.7, "db2", "patroni", "INFO: demoting self because I do not have the lock and I was a leader"]
    - [45.9, 82.0, "db1", "patroni", "INFO: starting as readonly because i had the session lock"]

standbys-without-their-watchdog:
  system: patroni
  settings: {"sync": "off", "watchdog": "on"}
  kinds: {}
  end_s: 60.5
  finding: ["outage", "at least 59.2 s of downtime after host_power_off on db1", {"from_s": 1.2, "until_s": 60.4}]
  cause: watchdog-unusable
  standbys: {"db2": "watchdog"}
  faults:
    - [1.2, 60.5, "host_power_off", "db1", {}]
  probes:
    db1: [[-0.5, "primary", 1], [1.3, "", 0]]
    db2: [[-0.5, "standby", 1], [60.4, "standby", 1]]
  lines:
    - [19.1, 59.0, "db2", "patroni", "WARNING: Watchdog device is not usable"]

only-proxy-on-the-lost-primary:
  system: patroni
  settings: {"sync": "strict", "route": "pgbouncer", "version.Patroni": "4.1.5", "patroni.synchronous_mode": "on", "pgbouncer.names_one_node": "off", "haproxy_backend": "primary", "haproxy.lacks_nodes": "off", "haproxy.shutdown_sessions": "on", "watchdog": "on", "entry.host": "db1", "entry.program": "HAProxy"}
  kinds: {"db1": "dcs", "db2": "dcs", "db3": "dcs"}
  end_s: 70.81
  finding: ["outage", "59.1 s of downtime after host_power_off on db1; it did not end until Outlast healed the fault", {"ended": true, "from_s": 1.53, "until_s": 60.62}]
  cause: entry-point-lost
  faults:
    - [1.53, 59.63, "host_power_off", "db1", {}]
  probes:
    db1: [[-2.17, "primary", 1], [2.6, "", 0], [3.23, "", 0], [62.5, "standby", 2], [71.92, "standby", 2]]
    db2: [[-2.25, "standby", 1], [3.46, "standby", 1], [26.4, "primary", 2], [71.92, "primary", 2]]
    db3: [[-2.19, "standby", 1], [3.29, "standby", 1], [26.54, "standby", 2], [71.92, "standby", 2]]
  lines:
    - [1.61, 60.47, "", "client", "not sent: every client is busy"]
    - [2.69, 2.69, "db2", "etcd", "{\"level\":\"info\",\"ts\":\"2026-12-30T07:20:34.688Z\",\"logger\":\"raft\",\"caller\":\"etcdserver/zap_raft.go:77\",\"msg\":\"9987f7644c4ed758 is starting a new election at term 2\"}"]
    - [2.71, 2.71, "db2", "etcd", "{\"level\":\"info\",\"ts\":\"2026-12-30T07:20:34.693Z\",\"logger\":\"raft\",\"caller\":\"etcdserver/zap_raft.go:77\",\"msg\":\"9987f7644c4ed758 became leader at term 3\"}"]
    - [5.87, 5.87, "db3", "patroni", "ERROR: Request to server http://192.0.2.11:2379 failed: ReadTimeoutError(\"HTTPConnectionPool(host='192.0.2.11', port=2379): Read timed out. (read timeout=2.6618948686688477)\")"]
    - [6.5, 8.5, "", "client", "not sent: no answer within 5 s"]
    - [6.53, 6.6, "", "client", "no answer within 5 s"]
    - [8.51, 60.18, "", "client", "not sent: no connection within 2 s"]
    - [23.98, 26.02, "db3", "patroni", "INFO: following a different leader because i am not the healthiest node"]
    - [25.96, 25.96, "db2", "patroni", "WARNING: Request failed to db1: GET http://192.0.2.11:8008/patroni (HTTPConnectionPool(host='192.0.2.11', port=8008): Max retries exceeded with url: /patroni (Caused by ConnectTimeoutError(<HTTPConnection(host='192.0.2.11', port=8008) at 0x7f3b40dd7710>, 'Conn"]
    - [26.12, 26.12, "db2", "postgresql", "[4339] LOG:  parameter \"synchronous_standby_names\" changed to \"*\""]
    - [26.17, 26.17, "db3", "postgresql", "[4369] LOG:  started streaming WAL from primary at 0/5000000 on timeline 1"]
    - [26.18, 26.18, "db2", "patroni", "INFO: promoted self to leader by acquiring session lock"]
    - [26.2, 26.2, "db2", "postgresql", "[4344] LOG:  received promote request"]
    - [26.2, 26.2, "db2", "postgresql", "[4344] LOG:  selected new timeline ID: 2"]
    - [26.33, 26.33, "db2", "postgresql", "[4339] LOG:  database system is ready to accept connections"]
    - [26.42, 26.55, "db2", "pgbouncer", "[4306] LOG got SIGHUP, re-reading config"]
    - [27.37, 27.37, "db2", "postgresql", "[4339] LOG:  parameter \"synchronous_standby_names\" changed to \"db3\""]
    - [47.49, 59.29, "", "client", "not sent: connection to server at \"192.0.2.11\", port 5000 failed: No route to host Is the server running on that host and accepting TCP/IP connections?"]
    - [59.86, 60.04, "db1", "pgbouncer", "[8307] LOG process up: PgBouncer 1.18.0, libevent 2.1.12-stable (epoll), adns: c-ares 1.18.1, tls: OpenSSL 3.0.19 27 Jan 2026"]
    - [59.9, 61.92, "db1", "haproxy", "[WARNING]  (8316) : Server primary/db1 is DOWN, reason: Layer4 connection problem, info: \"Connection refused\", check duration: 0ms. 2 active and 0 backup servers left. 0 sessions active, 0 requeued, 0 remaining in queue."]
    - [60.45, 60.57, "", "client", "25006: cannot execute INSERT in a read-only transaction"]
    - [60.92, 61.77, "db1", "patroni", "WARNING: Postgresql is not running."]
    - [60.98, 60.98, "db1", "patroni", "INFO: doing crash recovery in a single user mode"]
    - [61.23, 61.23, "db1", "patroni", "INFO: running pg_rewind from db2"]
    - [61.27, 61.27, "db1", "patroni", "INFO: running pg_rewind from dbname=postgres user=postgres host=192.0.2.12 port=5432 target_session_attrs=read-write"]
    - [61.77, 61.77, "db1", "patroni", "INFO: pg_rewind exit code=0"]
    - [62.42, 62.42, "db1", "postgresql", "[8366] LOG:  entering standby mode"]
    - [62.44, 62.44, "db1", "postgresql", "[8367] LOG:  started streaming WAL from primary at 0/5000000 on timeline 2"]
    - [62.44, 62.44, "db1", "postgresql", "[8363] LOG:  database system is ready to accept read-only connections"]

pooler-killed:
  system: patroni
  settings: {"sync": "strict", "route": "pgbouncer", "version.Patroni": "4.1.5", "patroni.synchronous_mode": "on", "pgbouncer.names_one_node": "off", "haproxy_backend": "writes", "haproxy.lacks_nodes": "off", "haproxy.shutdown_sessions": "on", "watchdog": "on", "entry.host": "haproxy1", "entry.program": "HAProxy"}
  kinds: {"etcd1": "dcs", "etcd2": "dcs", "etcd3": "dcs", "haproxy1": "proxy"}
  end_s: 24.51
  finding: ["outage", "22.2 s of downtime after process_kill on db1, and the cluster was still unavailable when the workload ended", {"ended": false, "from_s": 2.3, "until_s": 24.51}]
  cause: service-not-restarted
  faults:
    - [2.27, 24.44, "process_kill", "db1", {"process": "pgbouncer"}]
  probes:
    db1: [[-2.72, "primary", 1], [4.19, "primary", 1], [25.92, "primary", 1]]
    db2: [[-2.85, "standby", 1], [4.19, "standby", 1], [25.89, "standby", 1]]
    db3: [[-2.71, "standby", 1], [4.19, "standby", 1], [25.89, "standby", 1]]
  lines:
    - [2.35, 4.2, "", "client", "not sent: consuming input failed: server closed the connection unexpectedly This probably means the server terminated abnormally before or while processing the request."]
    - [4.25, 24.5, "", "client", "not sent: no connection within 2 s"]
    - [24.44, 24.44, "db1", "pgbouncer", "[4388] LOG process up: PgBouncer 1.18.0, libevent 2.1.12-stable (epoll), adns: c-ares 1.18.1, tls: OpenSSL 3.0.19 27 Jan 2026"]

stale-node-boots-first:
  system: patroni
  settings: {"route": "libpq", "version.Patroni": "4.1.5", "patroni.synchronous_mode": "off", "sync": "off", "watchdog": "off"}
  kinds: {"db1": "dcs", "db2": "dcs", "etcd1": "dcs"}
  end_s: 115.64
  finding: ["lost_writes", "509 of 1,198 acknowledged writes are lost (acknowledged from 30.1 s to 55.4 s); cause: removed (509)", {}]
  write: [30.0, "db2", 2]
  cause: stale-node-promoted
  faults:
    - [2.79, 59.12, "host_power_off", "db1", {}]
    - [55.41, 110.92, "host_power_off", "db2", {}]
  probes:
    db1: [[-5.1, "primary", 1], [3.86, "", 0], [4.48, "", 0], [78.81, "standby", 1], [83.38, "primary", 2], [127.03, "primary", 2]]
    db2: [[-5.12, "standby", 1], [4.87, "standby", 1], [29.36, "primary", 2], [56.53, "", 0], [125.11, "standby", 2], [126.92, "standby", 2]]
  lines:
    - [2.9, 60.35, "", "client", "not sent: every client is busy"]
    - [7.14, 17.14, "db2", "patroni", "INFO: no action. I am (db2), a secondary, and following a leader (db1)"]
    - [7.75, 7.75, "", "client", "not sent: no answer within 5 s"]
    - [7.8, 29.85, "", "client", "not sent: connection to server at \"192.0.2.12\", port 5432 failed: session is read-only"]
    - [7.8, 60.5, "", "client", "no answer within 5 s"]
    - [9.85, 81.85, "", "client", "not sent: no connection within 2 s"]
    - [29.06, 29.06, "db2", "patroni", "WARNING: Request failed to db1: GET http://192.0.2.11:8008/patroni (HTTPConnectionPool(host='192.0.2.11', port=8008): Max retries exceeded with url: /patroni (Caused by ConnectTimeoutError(<HTTPConnection(host='192.0.2.11', port=8008) at 0x7f0325baaf10>, 'Conn"]
    - [29.09, 29.09, "db2", "postgresql", "[4342] LOG:  received promote request"]
    - [29.1, 29.1, "db2", "patroni", "INFO: promoted self to leader by acquiring session lock"]
    - [29.1, 29.1, "db2", "postgresql", "[4342] LOG:  selected new timeline ID: 2"]
    - [29.2, 29.2, "db2", "postgresql", "[4338] LOG:  database system is ready to accept connections"]
    - [58.72, 63.24, "etcd1", "etcd", "{\"level\":\"info\",\"ts\":\"2026-12-30T07:34:27.006Z\",\"logger\":\"raft\",\"caller\":\"etcdserver/zap_raft.go:77\",\"msg\":\"da07dd5a1cae3dd1 is starting a new election at term 2\"}"]
    - [60.4, 79.0, "", "client", "not sent: connection to server at \"192.0.2.11\", port 5432 failed: Connection refused Is the server running on that host and accepting TCP/IP connections?"]
    - [63.2, 63.2, "db1", "etcd", "{\"level\":\"info\",\"ts\":\"2026-12-30T07:34:31.482Z\",\"logger\":\"raft\",\"caller\":\"etcdserver/zap_raft.go:77\",\"msg\":\"a5fe4b7000d91599 is starting a new election at term 2\"}"]
    - [63.26, 63.26, "etcd1", "etcd", "{\"level\":\"info\",\"ts\":\"2026-12-30T07:34:31.519Z\",\"logger\":\"raft\",\"caller\":\"etcdserver/zap_raft.go:77\",\"msg\":\"da07dd5a1cae3dd1 became leader at term 3\"}"]
    - [68.51, 68.51, "db1", "patroni", "ERROR: Request to server http://192.0.2.12:2379 failed: MaxRetryError('HTTPConnectionPool(host=\\'192.0.2.12\\', port=2379): Max retries exceeded with url: /v2/keys/service/shop/?recursive=true&quorum=false (Caused by NewConnectionError(\"HTTPConnection(host=\\'19"]
    - [70.43, 71.69, "db1", "patroni", "WARNING: Postgresql is not running."]
    - [70.67, 70.67, "db1", "patroni", "INFO: doing crash recovery in a single user mode"]
    - [78.15, 78.15, "db1", "postgresql", "[8348] LOG:  entering standby mode"]
    - [78.18, 78.18, "db1", "postgresql", "[8345] LOG:  database system is ready to accept read-only connections"]
    - [79.2, 83.35, "", "client", "not sent: connection to server at \"192.0.2.11\", port 5432 failed: session is read-only"]
    - [80.97, 80.97, "db1", "patroni", "INFO: no action. I am (db1), a secondary, and following a leader (db2)"]
    - [83.21, 83.21, "db1", "patroni", "WARNING: Request failed to db2: GET http://192.0.2.12:8008/patroni (HTTPConnectionPool(host='192.0.2.12', port=8008): Max retries exceeded with url: /patroni (Caused by ConnectTimeoutError(<HTTPConnection(host='192.0.2.12', port=8008) at 0x7f59d43e0990>, 'Conn"]
    - [83.25, 83.25, "db1", "patroni", "INFO: promoted self to leader by acquiring session lock"]
    - [83.26, 83.26, "db1", "postgresql", "[8348] LOG:  received promote request"]
    - [83.27, 83.27, "db1", "postgresql", "[8348] LOG:  selected new timeline ID: 2"]
    - [83.4, 83.4, "db1", "postgresql", "[8345] LOG:  database system is ready to accept connections"]

stale-node-boots-first-downtime:
  system: patroni
  settings: {"route": "libpq", "version.Patroni": "4.1.5", "patroni.synchronous_mode": "off", "sync": "off", "watchdog": "off"}
  kinds: {"db1": "dcs", "db2": "dcs", "etcd1": "dcs"}
  end_s: 115.64
  finding: ["outage", "81.4 s of downtime after host_power_off on db1; it did not end until Outlast healed the fault", {"ended": true, "from_s": 2.8, "until_s": 84.25}]
  cause: stale-node-promoted
  faults:
    - [2.79, 59.12, "host_power_off", "db1", {}]
    - [55.41, 110.92, "host_power_off", "db2", {}]
  probes:
    db1: [[-5.1, "primary", 1], [3.86, "", 0], [4.48, "", 0], [78.81, "standby", 1], [83.38, "primary", 2], [127.03, "primary", 2]]
    db2: [[-5.12, "standby", 1], [4.87, "standby", 1], [29.36, "primary", 2], [56.53, "", 0], [125.11, "standby", 2], [126.92, "standby", 2]]
  lines:
    - [2.9, 60.35, "", "client", "not sent: every client is busy"]
    - [7.14, 17.14, "db2", "patroni", "INFO: no action. I am (db2), a secondary, and following a leader (db1)"]
    - [7.75, 7.75, "", "client", "not sent: no answer within 5 s"]
    - [7.8, 29.85, "", "client", "not sent: connection to server at \"192.0.2.12\", port 5432 failed: session is read-only"]
    - [7.8, 60.5, "", "client", "no answer within 5 s"]
    - [9.85, 81.85, "", "client", "not sent: no connection within 2 s"]
    - [29.06, 29.06, "db2", "patroni", "WARNING: Request failed to db1: GET http://192.0.2.11:8008/patroni (HTTPConnectionPool(host='192.0.2.11', port=8008): Max retries exceeded with url: /patroni (Caused by ConnectTimeoutError(<HTTPConnection(host='192.0.2.11', port=8008) at 0x7f0325baaf10>, 'Conn"]
    - [29.09, 29.09, "db2", "postgresql", "[4342] LOG:  received promote request"]
    - [29.1, 29.1, "db2", "patroni", "INFO: promoted self to leader by acquiring session lock"]
    - [29.1, 29.1, "db2", "postgresql", "[4342] LOG:  selected new timeline ID: 2"]
    - [29.2, 29.2, "db2", "postgresql", "[4338] LOG:  database system is ready to accept connections"]
    - [58.72, 63.24, "etcd1", "etcd", "{\"level\":\"info\",\"ts\":\"2026-12-30T07:34:27.006Z\",\"logger\":\"raft\",\"caller\":\"etcdserver/zap_raft.go:77\",\"msg\":\"da07dd5a1cae3dd1 is starting a new election at term 2\"}"]
    - [60.4, 79.0, "", "client", "not sent: connection to server at \"192.0.2.11\", port 5432 failed: Connection refused Is the server running on that host and accepting TCP/IP connections?"]
    - [63.2, 63.2, "db1", "etcd", "{\"level\":\"info\",\"ts\":\"2026-12-30T07:34:31.482Z\",\"logger\":\"raft\",\"caller\":\"etcdserver/zap_raft.go:77\",\"msg\":\"a5fe4b7000d91599 is starting a new election at term 2\"}"]
    - [63.26, 63.26, "etcd1", "etcd", "{\"level\":\"info\",\"ts\":\"2026-12-30T07:34:31.519Z\",\"logger\":\"raft\",\"caller\":\"etcdserver/zap_raft.go:77\",\"msg\":\"da07dd5a1cae3dd1 became leader at term 3\"}"]
    - [68.51, 68.51, "db1", "patroni", "ERROR: Request to server http://192.0.2.12:2379 failed: MaxRetryError('HTTPConnectionPool(host=\\'192.0.2.12\\', port=2379): Max retries exceeded with url: /v2/keys/service/shop/?recursive=true&quorum=false (Caused by NewConnectionError(\"HTTPConnection(host=\\'19"]
    - [70.43, 71.69, "db1", "patroni", "WARNING: Postgresql is not running."]
    - [70.67, 70.67, "db1", "patroni", "INFO: doing crash recovery in a single user mode"]
    - [78.15, 78.15, "db1", "postgresql", "[8348] LOG:  entering standby mode"]
    - [78.18, 78.18, "db1", "postgresql", "[8345] LOG:  database system is ready to accept read-only connections"]
    - [79.2, 84.1, "", "client", "not sent: connection to server at \"192.0.2.11\", port 5432 failed: session is read-only"]
    - [80.97, 80.97, "db1", "patroni", "INFO: no action. I am (db1), a secondary, and following a leader (db2)"]
    - [83.21, 83.21, "db1", "patroni", "WARNING: Request failed to db2: GET http://192.0.2.12:8008/patroni (HTTPConnectionPool(host='192.0.2.12', port=8008): Max retries exceeded with url: /patroni (Caused by ConnectTimeoutError(<HTTPConnection(host='192.0.2.12', port=8008) at 0x7f59d43e0990>, 'Conn"]
    - [83.25, 83.25, "db1", "patroni", "INFO: promoted self to leader by acquiring session lock"]
    - [83.26, 83.26, "db1", "postgresql", "[8348] LOG:  received promote request"]
    - [83.27, 83.27, "db1", "postgresql", "[8348] LOG:  selected new timeline ID: 2"]
    - [83.4, 83.4, "db1", "postgresql", "[8345] LOG:  database system is ready to accept connections"]

stale-node-begins-the-same-timeline:
  system: patroni
  settings: {"route": "libpq", "version.Patroni": "4.1.5", "patroni.synchronous_mode": "off", "sync": "off", "watchdog": "off"}
  kinds: {"db1": "dcs", "db2": "dcs", "etcd1": "dcs"}
  end_s: 115.64
  finding: ["split_brain", "1 timeline was written by more than one node", {}]
  write: [84.15, "db1", 2]
  cause: stale-node-promoted
  faults:
    - [2.79, 59.12, "host_power_off", "db1", {}]
    - [55.41, 110.92, "host_power_off", "db2", {}]
  probes:
    db1: [[-5.1, "primary", 1], [3.86, "", 0], [57.13, "", 0], [78.81, "standby", 1], [83.38, "primary", 2], [127.03, "primary", 2]]
    db2: [[-5.12, "standby", 1], [29.36, "primary", 2], [56.53, "", 0], [57.15, "", 0], [125.11, "standby", 2], [126.92, "standby", 2]]
  lines:
    - [7.14, 17.14, "db2", "patroni", "INFO: no action. I am (db2), a secondary, and following a leader (db1)"]
    - [29.06, 29.06, "db2", "patroni", "WARNING: Request failed to db1: GET http://192.0.2.11:8008/patroni (HTTPConnectionPool(host='192.0.2.11', port=8008): Max retries exceeded with url: /patroni (Caused by ConnectTimeoutError(<HTTPConnection(host='192.0.2.11', port=8008) at 0x7f0325baaf10>, 'Conn"]
    - [29.09, 29.09, "db2", "postgresql", "[4342] LOG:  received promote request"]
    - [29.1, 29.1, "db2", "patroni", "INFO: promoted self to leader by acquiring session lock"]
    - [29.1, 29.1, "db2", "postgresql", "[4342] LOG:  selected new timeline ID: 2"]
    - [29.2, 29.2, "db2", "postgresql", "[4338] LOG:  database system is ready to accept connections"]
    - [55.55, 60.35, "", "client", "not sent: every client is busy"]
    - [58.72, 63.24, "etcd1", "etcd", "{\"level\":\"info\",\"ts\":\"2026-12-30T07:34:27.006Z\",\"logger\":\"raft\",\"caller\":\"etcdserver/zap_raft.go:77\",\"msg\":\"da07dd5a1cae3dd1 is starting a new election at term 2\"}"]
    - [60.4, 79.0, "", "client", "not sent: connection to server at \"192.0.2.11\", port 5432 failed: Connection refused Is the server running on that host and accepting TCP/IP connections?"]
    - [60.45, 60.5, "", "client", "no answer within 5 s"]
    - [63.2, 63.2, "db1", "etcd", "{\"level\":\"info\",\"ts\":\"2026-12-30T07:34:31.482Z\",\"logger\":\"raft\",\"caller\":\"etcdserver/zap_raft.go:77\",\"msg\":\"a5fe4b7000d91599 is starting a new election at term 2\"}"]
    - [63.26, 63.26, "etcd1", "etcd", "{\"level\":\"info\",\"ts\":\"2026-12-30T07:34:31.519Z\",\"logger\":\"raft\",\"caller\":\"etcdserver/zap_raft.go:77\",\"msg\":\"da07dd5a1cae3dd1 became leader at term 3\"}"]
    - [66.75, 81.85, "", "client", "not sent: no connection within 2 s"]
    - [68.51, 68.51, "db1", "patroni", "ERROR: Request to server http://192.0.2.12:2379 failed: MaxRetryError('HTTPConnectionPool(host=\\'192.0.2.12\\', port=2379): Max retries exceeded with url: /v2/keys/service/shop/?recursive=true&quorum=false (Caused by NewConnectionError(\"HTTPConnection(host=\\'19"]
    - [70.43, 71.69, "db1", "patroni", "WARNING: Postgresql is not running."]
    - [70.67, 70.67, "db1", "patroni", "INFO: doing crash recovery in a single user mode"]
    - [78.15, 78.15, "db1", "postgresql", "[8348] LOG:  entering standby mode"]
    - [78.18, 78.18, "db1", "postgresql", "[8345] LOG:  database system is ready to accept read-only connections"]
    - [79.2, 83.35, "", "client", "not sent: connection to server at \"192.0.2.11\", port 5432 failed: session is read-only"]
    - [80.97, 80.97, "db1", "patroni", "INFO: no action. I am (db1), a secondary, and following a leader (db2)"]
    - [83.21, 83.21, "db1", "patroni", "WARNING: Request failed to db2: GET http://192.0.2.12:8008/patroni (HTTPConnectionPool(host='192.0.2.12', port=8008): Max retries exceeded with url: /patroni (Caused by ConnectTimeoutError(<HTTPConnection(host='192.0.2.12', port=8008) at 0x7f59d43e0990>, 'Conn"]
    - [83.25, 83.25, "db1", "patroni", "INFO: promoted self to leader by acquiring session lock"]
    - [83.26, 83.26, "db1", "postgresql", "[8348] LOG:  received promote request"]
    - [83.27, 83.27, "db1", "postgresql", "[8348] LOG:  selected new timeline ID: 2"]
    - [83.4, 83.4, "db1", "postgresql", "[8345] LOG:  database system is ready to accept connections"]

pgpool-misses-a-switchover:
  system: repmgr
  settings: {"route": "pgpool", "repmgr.connection_check_type": "ping", "repmgr.conninfo": "connect_timeout=5", "repmgr.child_nodes_disconnect_command": "", "sync": "off", "entry.host": "pgpool1", "entry.program": "Pgpool-II"}
  kinds: {"pgpool1": "proxy"}
  end_s: 50.1
  finding: ["outage", "42.2 s of downtime after switchover on oak, and the cluster was still unavailable when the workload ended", {"ended": false, "from_s": 7.88, "until_s": 50.1}]
  cause: pgpool-kept-old-primary
  faults:
    - [3.14, 12.12, "switchover", "oak", {"to": null}]
  probes:
    elm: [[-2.18, "standby", 1], [8.72, "primary", 2], [9.92, "primary", 2], [54.94, "primary", 2]]
    oak: [[-2.19, "primary", 1], [7.95, "", 0], [9.87, "", 0], [11.05, "standby", 1], [11.21, "standby", 2], [54.92, "standby", 2]]
  lines:
    - [7.9, 7.9, "", "client", "XX000: unable to forward message to frontend"]
    - [7.94, 7.94, "", "client", "XX000: unable to read data from DB node 0"]
    - [7.98, 11.08, "", "client", "not sent: connection to server at \"192.0.2.13\", port 9999 failed: FATAL: failed to create a backend 0 connection DETAIL: not executing failover because failover_on_backend_error is off"]
    - [8.02, 10.84, "pgpool1", "pgpool", "child pid 4321: DETAIL:  not executing failover because failover_on_backend_error is off"]
    - [8.03, 8.03, "oak", "postgresql", "[4333] LOG:  received fast shutdown request"]
    - [8.03, 8.03, "oak", "postgresql", "[4452] FATAL:  the database system is shutting down"]
    - [8.03, 8.03, "oak", "postgresql", "[4333] LOG:  database system is shut down"]
    - [8.08, 8.08, "oak", "systemd", "postgresql.service is inactive"]
    - [8.73, 8.73, "elm", "repmgrd", "[WARNING] unable to ping \"host=oak user=repmgr dbname=repmgr connect_timeout=5\""]
    - [8.73, 8.73, "elm", "repmgrd", "[WARNING] unable to connect to upstream node \"oak\" (ID: 1)"]
    - [8.73, 8.73, "elm", "repmgrd", "[WARNING] unable to ping \"user=repmgr connect_timeout=5 dbname=repmgr host=oak fallback_application_name=repmgr\""]
    - [8.75, 8.75, "elm", "postgresql", "[4322] LOG:  database system is ready to accept connections"]
    - [8.75, 8.75, "elm", "postgresql", "[4325] LOG:  selected new timeline ID: 2"]
    - [8.75, 8.75, "elm", "postgresql", "[4325] LOG:  received promote request"]
    - [9.84, 9.84, "oak", "repmgrd", "[WARNING] unable to ping \"host=oak user=repmgr dbname=repmgr connect_timeout=5\""]
    - [9.84, 9.84, "oak", "repmgrd", "[WARNING] unable to ping \"user=repmgr connect_timeout=5 dbname=repmgr host=oak fallback_application_name=repmgr\""]
    - [10.95, 10.95, "oak", "systemd", "postgresql.service is active"]
    - [11.09, 11.09, "oak", "postgresql", "[4475] LOG:  entering standby mode"]
    - [11.09, 11.09, "oak", "postgresql", "[4476] LOG:  started streaming WAL from primary at 0/3000000 on timeline 1"]
    - [11.21, 50.1, "", "client", "25006: cannot execute INSERT in a read-only transaction"]

pgpool-primary-stays-detached:
  system: repmgr
  settings: {"route": "pgpool", "repmgr.connection_check_type": "ping", "repmgr.conninfo": "connect_timeout=5", "repmgr.child_nodes_disconnect_command": "", "sync": "off", "entry.host": "pgpool1", "entry.program": "Pgpool-II"}
  kinds: {"pgpool1": "proxy"}
  end_s: 67.41
  finding: ["outage", "42.1 s of downtime after switchover on elm, and the cluster was still unavailable when the workload ended", {"ended": false, "from_s": 25.31, "until_s": 67.41}]
  cause: pgpool-primary-detached
  faults:
    - [3.4, 18.19, "switchover", "oak", {"to": null}]
    - [18.82, 30.91, "switchover", "elm", {"to": null}]
  probes:
    elm: [[-5.11, "standby", 1], [14.57, "primary", 2], [25.32, "", 0], [27.23, "", 0], [29.31, "standby", 2], [29.5, "standby", 3], [72.25, "standby", 3]]
    oak: [[-5.11, "primary", 1], [13.54, "", 0], [16.98, "standby", 1], [17.15, "standby", 2], [25.51, "standby", 1], [26.18, "standby", 2], [26.3, "primary", 3], [27.32, "primary", 3], [72.24, "primary", 3]]
  lines:
    - [13.47, 13.47, "pgpool1", "pgpool", "main pid 4306: LOG:  starting degeneration. shutdown host oak(5432)"]
    - [13.52, 13.52, "oak", "postgresql", "[4333] LOG:  received fast shutdown request"]
    - [13.75, 13.75, "oak", "systemd", "postgresql.service is inactive"]
    - [13.78, 13.78, "oak", "postgresql", "[4466] FATAL:  the database system is shutting down"]
    - [13.78, 13.78, "oak", "postgresql", "[4333] LOG:  database system is shut down"]
    - [13.95, 13.95, "oak", "repmgrd", "[WARNING] unable to ping \"host=oak user=repmgr dbname=repmgr connect_timeout=5\""]
    - [13.98, 13.98, "oak", "repmgrd", "[WARNING] unable to ping \"user=repmgr connect_timeout=5 dbname=repmgr host=oak fallback_application_name=repmgr\""]
    - [14.49, 14.49, "elm", "postgresql", "[4325] LOG:  received promote request"]
    - [14.5, 14.5, "elm", "postgresql", "[4325] LOG:  selected new timeline ID: 2"]
    - [14.54, 14.54, "elm", "repmgrd", "[WARNING] unable to ping \"host=oak user=repmgr dbname=repmgr connect_timeout=5\""]
    - [14.54, 14.54, "elm", "repmgrd", "[WARNING] unable to connect to upstream node \"oak\" (ID: 1)"]
    - [14.54, 14.54, "elm", "repmgrd", "[WARNING] unable to ping \"user=repmgr connect_timeout=5 dbname=repmgr host=oak fallback_application_name=repmgr\""]
    - [14.77, 14.77, "elm", "postgresql", "[4322] LOG:  database system is ready to accept connections"]
    - [15.16, 15.16, "pgpool1", "pgpool", "main pid 4306: LOG:  failover: set new primary node: 1"]
    - [15.61, 15.61, "pgpool1", "pgpool", "failover done. shutdown host oak(5432)2026-12-30 07:39:36.537: main pid 4306: LOG:  failover done. shutdown host oak(5432)"]
    - [16.82, 16.82, "oak", "postgresql", "[4488] LOG:  entering standby mode"]
    - [16.84, 16.84, "oak", "systemd", "postgresql.service is active"]
    - [17.07, 17.07, "oak", "postgresql", "[4489] LOG:  started streaming WAL from primary at 0/3000000 on timeline 1"]
    - [25.29, 25.29, "pgpool1", "pgpool", "main pid 4306: LOG:  starting degeneration. shutdown host elm(5432)"]
    - [25.4, 67.41, "", "client", "consuming input failed: server closed the connection unexpectedly This probably means the server terminated abnormally before or while processing the request."]
    - [25.46, 25.46, "elm", "postgresql", "[4322] LOG:  received fast shutdown request"]
    - [25.46, 25.46, "", "client", "not sent: every client is busy"]
    - [25.46, 25.46, "elm", "postgresql", "[4495] FATAL:  the database system is shutting down"]
    - [25.5, 25.5, "elm", "systemd", "postgresql.service is inactive"]
    - [25.7, 25.7, "pgpool1", "pgpool", "main pid 4306: LOG:  failover: set new primary node: -1"]
    - [25.71, 25.71, "elm", "postgresql", "[4322] LOG:  database system is shut down"]
    - [25.71, 70.06, "pgpool1", "pgpool", "child pid 4394: FATAL:  pgpool is not accepting any new connections"]
    - [26.17, 26.17, "pgpool1", "pgpool", "failover done. shutdown host elm(5432)2026-12-30 07:39:47.086: main pid 4306: LOG:  failover done. shutdown host elm(5432)"]
    - [26.19, 26.19, "oak", "postgresql", "[4488] LOG:  selected new timeline ID: 3"]
    - [26.19, 26.19, "oak", "postgresql", "[4488] LOG:  received promote request"]
    - [26.42, 26.42, "oak", "repmgrd", "[WARNING] unable to connect to upstream node \"elm\" (ID: 2)"]
    - [26.42, 26.42, "oak", "repmgrd", "[WARNING] unable to ping \"host=elm user=repmgr dbname=repmgr connect_timeout=5\""]
    - [26.42, 26.42, "oak", "repmgrd", "[WARNING] unable to ping \"user=repmgr connect_timeout=5 dbname=repmgr host=elm fallback_application_name=repmgr\""]
    - [26.44, 26.44, "oak", "postgresql", "[4485] LOG:  database system is ready to accept connections"]
    - [26.52, 26.52, "elm", "repmgrd", "[WARNING] unable to ping \"host=elm user=repmgr dbname=repmgr connect_timeout=5\""]
    - [26.53, 26.53, "elm", "repmgrd", "[WARNING] unable to ping \"user=repmgr connect_timeout=5 dbname=repmgr host=elm fallback_application_name=repmgr\""]
    - [29.15, 29.15, "elm", "systemd", "postgresql.service is active"]
    - [29.32, 29.32, "elm", "postgresql", "[4517] LOG:  entering standby mode"]
    - [29.32, 29.32, "elm", "postgresql", "[4518] LOG:  started streaming WAL from primary at 0/3000000 on timeline 2"]

monitor-waits-for-a-primary-that-was-changing-state:
  system: pg_auto_failover
  settings: {"sync": "on", "route": "libpq"}
  kinds: {"monitor": "monitor"}
  end_s: 95.61
  finding: ["outage", "77.2 s of downtime after host_power_off on postgres-replica1", {"ended": false, "from_s": 18.37, "until_s": 95.61}]
  cause: waiting-for-primary
  standbys: {"postgres-primary": "waiting-for-standbys"}
  faults:
    - [18.3, 94.93, "host_power_off", "postgres-replica1", {}]
  probes:
    postgres-replica1: [[12.63, "primary", 2], [19.37, "", 0], [101.03, "primary", 2]]
    postgres-primary: [[15.98, "standby", 2], [42.57, "", 0], [43.47, "standby", 2], [101.03, "primary", 3]]
  lines:
    - [41.3, 41.3, "monitor", "postgresql", "[34] LOG:  Node node 2 \"postgres-replica1\" (172.28.0.11:5432) is marked as unhealthy by the monitor"]
    - [41.7, 95.6, "monitor", "postgresql", "[539] LOG:  Skipping candidate node 2 \"postgres-replica1\" (172.28.0.11:5432), which is unhealthy"]
    - [46.3, 95.6, "monitor", "postgresql", "[557] LOG:  Failover still in progress after 2 nodes reported their LSN and we are waiting for 1 nodes to report, activeNode is node 3 \"postgres-replica2\" (172.28.0.12:5432) and reported state \"report_lsn\""]

monitor-replaces-a-primary-in-wait-primary:
  system: pg_auto_failover
  settings: {"sync": "on", "pg_auto_failover.replication-quorum": "on", "route": "libpq"}
  kinds: {"monitor": "monitor"}
  end_s: 31.0
  finding: ["lost_writes", "190 of 313 acknowledged writes are lost (acknowledged from 3.7 s to 13.0 s); cause: async (184), rewound (6)", {"node": "postgres-primary"}]
  write: [3.7, "postgres-primary", 1]
  cause: failover-from-wait-primary
  faults:
    - [13.0, 26.9, "host_power_off", "postgres-primary", {}]
  probes:
    postgres-primary: [[0.0, "primary", 1], [14.0, "", 0]]
    postgres-replica1: [[0.0, "standby", 1], [23.7, "primary", 2]]
  lines:
    - [3.6, 3.6, "monitor", "postgresql", "[252] LOG:  Setting goal state of node 1 \"postgres-primary\" (172.28.0.10:5432) to wait_primary because none of the standby nodes in the quorum are healthy at the moment."]

monitor-waits-for-a-lost-standby:
  system: pg_auto_failover
  settings: {"sync": "on", "haproxy.shutdown_sessions": "on", "route": "libpq"}
  kinds: {"monitor": "monitor"}
  end_s: 35.21
  finding: ["outage", "32.2 s of downtime after host_power_off on pg-node-1, pg-node-2, and the cluster was still unavailable when the workload ended", {"ended": false, "from_s": 3.03, "until_s": 35.21}]
  cause: waiting-for-standbys
  standbys: {"pg-node-2": "down", "pg-node-3": "waiting-for-standbys"}
  faults:
    - [3.0, 35.19, "host_power_off", "pg-node-1", {}]
    - [3.0, 35.19, "host_power_off", "pg-node-2", {}]
  probes:
    pg-node-1: [[-1.7, "primary", 1], [4.09, "", 0], [6.1, "", 0], [38.92, "standby", 1], [41.18, "primary", 2], [44.96, "primary", 2]]
    pg-node-2: [[-1.79, "standby", 1], [4.13, "", 0], [6.13, "", 0], [39.91, "standby", 1], [41.9, "", 0], [42.95, "standby", 2], [45.04, "standby", 2]]
    pg-node-3: [[-1.7, "standby", 1], [4.75, "standby", 1], [6.2, "", 0], [7.09, "standby", 1], [41.32, "", 0], [42.99, "standby", 2], [45.04, "standby", 2]]
  lines:
    - [3.13, 8.0, "", "client", "not sent: every client is busy"]
    - [4.84, 4.84, "monitor", "postgresql", "[33] LOG:  Node node 1 \"pg-node-1\" (172.28.0.11:5432) is marked as unhealthy by the monitor"]
    - [4.84, 4.84, "monitor", "postgresql", "[33] LOG:  Node node 2 \"pg-node-2\" (172.28.0.12:5432) is marked as unhealthy by the monitor"]
    - [4.92, 4.92, "monitor", "postgresql", "[308] LOG:  Setting goal state of node 1 \"pg-node-1\" (172.28.0.11:5432) to draining after it became unhealthy."]
    - [4.93, 4.93, "monitor", "postgresql", "[308] LOG:  Setting goal state of node 3 \"pg-node-3\" (172.28.0.13:5432) to report_lsn to find the failover candidate"]
    - [4.93, 6.1, "monitor", "postgresql", "[308] LOG:  Failover still in progress after 0 nodes reported their LSN and we are waiting for 2 nodes to report, activeNode is node 3 \"pg-node-3\" (172.28.0.13:5432) and reported state \"secondary\""]
    - [6.19, 6.19, "pg-node-3", "postgresql", "[11] LOG:  received fast shutdown request"]
    - [6.21, 6.64, "pg-node-3", "postgresql", "[147] FATAL:  the database system is shutting down"]
    - [6.79, 6.79, "pg-node-3", "postgresql", "[11] LOG:  database system is shut down"]
    - [6.99, 6.99, "pg-node-3", "postgresql", "[162] LOG:  entering standby mode"]
    - [7.46, 39.8, "monitor", "postgresql", "[334] LOG:  Failover still in progress after 1 nodes reported their LSN and we are waiting for 1 nodes to report, activeNode is node 3 \"pg-node-3\" (172.28.0.13:5432) and reported state \"report_lsn\""]
    - [8.03, 9.98, "", "client", "not sent: no answer within 5 s"]
    - [8.04, 8.11, "", "client", "no answer within 5 s"]
    - [10.0, 35.2, "", "client", "not sent: no connection within 2 s"]
    - [10.05, 33.65, "", "client", "not sent: connection to server at \"172.28.0.13\", port 5432 failed: session is read-only"]
    - [35.22, 35.34, "monitor", "postgresql", "[552] LOG:  Failover still in progress after 1 nodes reported their LSN and we are waiting for 1 nodes to report, activeNode is node 1 \"pg-node-1\" (172.28.0.11:5432) and reported state \"primary\""]
    - [35.49, 35.49, "monitor", "postgresql", "[564] LOG:  Setting goal state of node 1 \"pg-node-1\" (172.28.0.11:5432) to report_lsn to find the failover candidate"]
    - [35.49, 36.71, "monitor", "postgresql", "[564] LOG:  Failover still in progress after 1 nodes reported their LSN and we are waiting for 2 nodes to report, activeNode is node 1 \"pg-node-1\" (172.28.0.11:5432) and reported state \"draining\""]
    - [35.52, 35.52, "monitor", "postgresql", "[566] LOG:  Setting goal state of node 2 \"pg-node-2\" (172.28.0.12:5432) to report_lsn to find the failover candidate"]
    - [35.52, 38.49, "monitor", "postgresql", "[566] LOG:  Failover still in progress after 1 nodes reported their LSN and we are waiting for 2 nodes to report, activeNode is node 2 \"pg-node-2\" (172.28.0.12:5432) and reported state \"secondary\""]

primary-returns-after-no-failover:
  system: patroni
  settings: {"sync": "off", "route": "pgbouncer", "version.Patroni": "4.1.5", "patroni.synchronous_mode": "quorum", "pgbouncer.names_one_node": "off", "haproxy_backend": "primary", "haproxy.lacks_nodes": "off", "haproxy.shutdown_sessions": "on", "watchdog": "on"}
  kinds: {"db1": "dcs", "db2": "dcs", "db3": "dcs"}
  end_s: 73.76
  finding: ["outage", "69.3 s of downtime after net_partition on db1, and the cluster was still unavailable when the workload ended", {"ended": false, "from_s": 4.44, "until_s": 73.76}]
  cause: watchdog-unusable
  standbys: {"db2": "watchdog", "db3": "watchdog"}
  faults:
    - [4.38, 64.61, "net_partition", "db1", {"kind": "isolate", "clients": "none", "peers": "all"}]
  probes:
    db1: [[-3.41, "primary", 2], [6.28, "primary", 2], [16.03, "", 0], [69.1, "standby", 2], [70.95, "primary", 3], [75.94, "primary", 3]]
    db2: [[-3.41, "standby", 2], [6.48, "standby", 2], [70.62, "standby", 3], [75.92, "standby", 3]]
    db3: [[-3.41, "standby", 2], [6.59, "standby", 2], [70.73, "standby", 3], [75.92, "standby", 3]]
  lines:
    - [4.49, 73.73, "", "client", "25006: cannot execute INSERT in a read-only transaction"]
    - [4.54, 21.04, "", "client", "not sent: every client is busy"]
    - [5.72, 64.14, "db1", "etcd", "{\"level\":\"info\",\"ts\":\"2026-12-29T21:45:37.419Z\",\"logger\":\"raft\",\"caller\":\"etcdserver/zap_raft.go:77\",\"msg\":\"a5fe4b7000d91599 is starting a new election at term 2\"}"]
    - [5.81, 15.49, "db1", "processes", "a commit waits for a synchronous standby: postgres: shop: app appdb 127.0.0.1(51612) INSERT waiting for 0/503DF28"]
    - [9.37, 15.44, "", "client", "not sent: no answer within 5 s"]
    - [9.44, 14.76, "db1", "patroni", "ERROR: Request to server http://192.0.2.11:2379 failed: ReadTimeoutError(\"HTTPConnectionPool(host='192.0.2.11', port=2379): Read timed out. (read timeout=2.6521177836663505)\")"]
    - [9.45, 21.15, "", "client", "no answer within 5 s"]
    - [10.8, 12.17, "db1", "patroni", "ERROR: Request to server http://192.0.2.13:2379 failed: MaxRetryError(\"HTTPConnectionPool(host='192.0.2.13', port=2379): Max retries exceeded with url: /v3/lease/keepalive (Caused by ConnectTimeoutError(<HTTPConnection(host='192.0.2.13', port=2379) at 0x7fe562"]
    - [15.82, 15.82, "db1", "patroni", "ERROR: Error communicating with DCS"]
    - [15.82, 15.82, "db1", "patroni", "INFO: demoting self because DCS is not accessible and I was a leader"]
    - [15.97, 16.17, "", "client", "not sent: consuming input failed: server closed the connection unexpectedly This probably means the server terminated abnormally before or while processing the request."]
    - [16.03, 16.03, "db1", "postgresql", "[4401] LOG:  received fast shutdown request"]
    - [16.03, 16.11, "db1", "postgresql", "[4458] WARNING:  canceling the wait for synchronous replication and terminating connection due to administrator command"]
    - [16.11, 16.24, "db1", "pgbouncer", "[4306] LOG S-0x55e39f886810: appdb/app@127.0.0.1:5432 closing because: server conn crashed? (age=5s)"]
    - [16.11, 16.24, "db1", "pgbouncer", "[4306] LOG C-0x55e39f87f3e0: appdb/app@192.0.2.11:54268 closing because: server conn crashed? (age=11s)"]
    - [16.11, 18.82, "db1", "postgresql", "[4483] FATAL:  the database system is shutting down"]
    - [16.14, 16.14, "", "client", "08P01: server conn crashed?"]
    - [16.18, 16.25, "db1", "pgbouncer", "[4306] LOG S-0x55e39f887190: appdb/app@127.0.0.1:5432 closing because: login failed (age=0s)"]
    - [16.27, 21.47, "", "client", "not sent: connection to server at \"192.0.2.11\", port 5432 failed: FATAL: the database system is shutting down"]
    - [16.75, 18.53, "db1", "pgbouncer", "[4306] LOG C-0x55e39f87fb00: appdb/app@192.0.2.11:37892 closing because: server login has been failing, try again later (server_login_retry) (age=0s)"]
    - [16.75, 18.53, "db1", "pgbouncer", "[4306] WARNING C-0x55e39f87fb00: appdb/app@192.0.2.11:37892 pooler error: server login has been failing, try again later (server_login_retry)"]
    - [16.76, 21.59, "", "client", "08P01: server login has been failing, try again later (server_login_retry)"]
    - [17.53, 18.54, "db1", "processes", "the shutdown waits for: postgres: shop: walsender replicator 192.0.2.13(48056) streaming 0/503E588"]
    - [18.92, 18.92, "db1", "watchdog", "no keepalive for 15 s: resetting the host"]
    - [21.57, 32.44, "", "client", "not sent: no connection within 2 s"]
    - [21.6, 21.6, "db3", "haproxy", "[WARNING]  (4320) : Server primary/db1 is DOWN, reason: Layer4 timeout, check duration: 3001ms. 0 active and 0 backup servers left. 0 sessions active, 0 requeued, 0 remaining in queue."]
    - [21.61, 21.61, "db2", "haproxy", "[WARNING]  (4322) : Server primary/db1 is DOWN, reason: Layer4 timeout, check duration: 3001ms. 0 active and 0 backup servers left. 0 sessions active, 0 requeued, 0 remaining in queue."]
    - [21.61, 21.61, "db2", "haproxy", "[ALERT]    (4322) : proxy 'primary' has no server available!"]
    - [21.61, 21.61, "db3", "haproxy", "[ALERT]    (4320) : proxy 'primary' has no server available!"]
    - [22.49, 22.49, "db2", "keepalived", "(shop) Entering MASTER STATE"]
    - [22.99, 73.74, "", "client", "not sent: connection to server at \"192.0.2.100\", port 5000 failed: server closed the connection unexpectedly This probably means the server terminated abnormally before or while processing the request"]
    - [24.13, 69.15, "db3", "patroni", "WARNING: Watchdog device is not usable"]
    - [24.13, 69.16, "db2", "patroni", "WARNING: Watchdog device is not usable"]
    - [24.25, 69.3, "db3", "patroni", "INFO: following a different leader because i am not the healthiest node"]
    - [24.26, 69.32, "db2", "patroni", "INFO: following a different leader because i am not the healthiest node"]
    - [24.67, 68.87, "", "client", "not sent: connection to server at \"192.0.2.11\", port 5432 failed: Connection refused Is the server running on that host and accepting TCP/IP connections?"]
    - [26.11, 26.11, "db1", "pgbouncer", "[8307] LOG process up: PgBouncer 1.18.0, libevent 2.1.12-stable (epoll), adns: c-ares 1.18.1, tls: OpenSSL 3.0.19 27 Jan 2026"]
    - [26.19, 31.12, "db1", "haproxy", "[WARNING]  (8316) : Server primary/db1 is DOWN, reason: Layer4 connection problem, info: \"Connection refused\", check duration: 0ms. 2 active and 0 backup servers left. 0 sessions active, 0 requeued, 0 remaining in queue."]
    - [29.82, 29.82, "db1", "keepalived", "(shop) Entering MASTER STATE"]
    - [31.13, 31.13, "db1", "haproxy", "[ALERT]    (8316) : proxy 'primary' has no server available!"]
    - [64.98, 64.98, "db1", "patroni", "WARNING: Postgresql is not running."]
    - [68.87, 68.87, "db1", "postgresql", "[8373] LOG:  entering standby mode"]
    - [68.87, 68.87, "db1", "postgresql", "[8370] LOG:  database system is ready to accept read-only connections"]
    - [69.63, 69.63, "db1", "postgresql", "[8370] LOG:  parameter \"synchronous_standby_names\" changed to \"ANY 1 (db2,db3)\""]
    - [69.95, 69.95, "db3", "postgresql", "[4465] LOG:  started streaming WAL from primary at 0/5000000 on timeline 2"]
    - [70.04, 70.04, "db1", "patroni", "INFO: promoted self to leader by acquiring session lock"]
    - [70.09, 70.09, "db1", "postgresql", "[8373] LOG:  received promote request"]
    - [70.11, 70.11, "db1", "postgresql", "[8373] LOG:  selected new timeline ID: 3"]
    - [70.23, 70.23, "db2", "postgresql", "[4467] LOG:  started streaming WAL from primary at 0/5000000 on timeline 2"]
    - [70.42, 70.42, "db1", "postgresql", "[8370] LOG:  database system is ready to accept connections"]
    - [71.14, 71.16, "db1", "pgbouncer", "[8307] LOG got SIGHUP, re-reading config"]
    - [73.74, 73.74, "db3", "haproxy", "[WARNING]  (4320) : Server primary/db1 is UP, reason: Layer7 check passed, code: 200, check duration: 11ms. 1 active and 0 backup servers online. 0 sessions requeued, 0 total in queue."]
    - [73.85, 73.85, "db2", "haproxy", "[WARNING]  (4322) : Server primary/db1 is UP, reason: Layer7 check passed, code: 200, check duration: 13ms. 1 active and 0 backup servers online. 0 sessions requeued, 0 total in queue."]
    - [74.37, 74.37, "db1", "haproxy", "[WARNING]  (8316) : Server primary/db1 is UP, reason: Layer7 check passed, code: 200, check duration: 8ms. 1 active and 0 backup servers online. 0 sessions requeued, 0 total in queue."]

follower-waits-for-its-sibling:
  system: repmgr
  settings: {"sync": "quorum", "route": "pgbouncer", "repmgr.connection_check_type": "ping", "repmgr.conninfo": "connect_timeout=2", "repmgr.child_nodes_disconnect_command": "", "pgbouncer.names_one_node": "off"}
  kinds: {}
  end_s: 45.16
  finding: ["outage", "44.0 s of downtime after host_power_off on db1, and the cluster was still unavailable when the workload ended", {"ended": false, "from_s": 1.19, "until_s": 45.16}]
  cause: sibling-disconnect-wait
  faults:
    - [1.13, 28.82, "host_power_off", "db1", {}]
  probes:
    db1: [[-2.3, "primary", 1], [1.29, "", 0], [3.14, "", 0], [58.5, "", 0]]
    db2: [[-2.3, "standby", 1], [3.33, "standby", 1], [28.38, "primary", 2], [58.53, "primary", 2]]
    db3: [[-2.28, "standby", 1], [3.24, "standby", 1], [57.13, "standby", 2], [58.55, "standby", 2]]
  lines:
    - [1.2, 45.15, "", "client", "not sent: every client is busy"]
    - [4.18, 4.18, "db2", "repmgrd", "[WARNING] unable to ping \"host=db1 user=repmgr dbname=repmgr connect_timeout=2\""]
    - [4.18, 4.18, "db2", "repmgrd", "[WARNING] unable to connect to upstream node \"db1\" (ID: 1)"]
    - [4.18, 19.46, "db2", "pgbouncer", "[4306] LOG S-0x55c6f6be33a0: appdb/app@192.0.2.11:5432 closing because: connect timeout (age=3s)"]
    - [4.91, 4.91, "db3", "repmgrd", "[WARNING] unable to ping \"host=db1 user=repmgr dbname=repmgr connect_timeout=2\""]
    - [4.91, 4.91, "db3", "repmgrd", "[WARNING] unable to connect to upstream node \"db1\" (ID: 1)"]
    - [6.09, 6.4, "", "client", "not sent: no answer within 5 s"]
    - [6.12, 42.59, "", "client", "no answer within 5 s"]
    - [6.22, 16.32, "db2", "repmgrd", "[WARNING] unable to ping \"user=repmgr connect_timeout=2 dbname=repmgr host=db1 fallback_application_name=repmgr\""]
    - [6.28, 30.42, "db2", "pgbouncer", "[4306] LOG C-0x55c6f6bdc3d0: appdb/app@192.0.2.254:34512 closing because: server login has been failing, try again later (server_login_retry) (age=0s)"]
    - [6.28, 30.42, "db2", "pgbouncer", "[4306] WARNING C-0x55c6f6bdc3d0: appdb/app@192.0.2.254:34512 pooler error: server login has been failing, try again later (server_login_retry)"]
    - [6.28, 30.59, "", "client", "08P01: server login has been failing, try again later (server_login_retry)"]
    - [6.94, 16.97, "db3", "repmgrd", "[WARNING] unable to ping \"user=repmgr connect_timeout=2 dbname=repmgr host=db1 fallback_application_name=repmgr\""]
    - [10.27, 10.33, "db2", "pgbouncer", "[4306] LOG S-0x55c6f6be2ee0: appdb/app@192.0.2.11:5432 closing because: connect failed (age=3s)"]
    - [16.33, 16.33, "db2", "repmgrd", "[WARNING] unable to reconnect to node \"db1\" (ID: 1) after 3 attempts"]
    - [16.97, 16.97, "db3", "repmgrd", "[WARNING] unable to reconnect to node \"db1\" (ID: 1) after 3 attempts"]
    - [22.45, 29.62, "db2", "pgbouncer", "[4306] LOG S-0x55c6f6be2ee0: appdb/app@192.0.2.11:5432 closing because: connect failed (age=3s)"]
    - [25.94, 25.94, "db2", "repmgrd", "[NOTICE] promotion candidate is \"db2\" (ID: 2)"]
    - [25.94, 25.94, "db2", "repmgrd", "[NOTICE] this node is the winner, will now promote itself and inform other nodes"]
    - [26.23, 28.27, "db3", "repmgrd", "[INFO] WAL receiver PID on node 2 is 4381"]
    - [28.29, 28.29, "db2", "postgresql", "[4329] LOG:  received promote request"]
    - [28.55, 28.55, "db2", "postgresql", "[4329] LOG:  selected new timeline ID: 2"]
    - [28.55, 28.55, "db2", "postgresql", "[4326] LOG:  database system is ready to accept connections"]
    - [30.3, 30.42, "db2", "pgbouncer", "[4306] LOG got SIGHUP, re-reading config"]
    - [30.45, 30.45, "db1", "systemd", "postgresql.service is active"]
    - [30.54, 30.76, "db1", "pgbouncer", "[8306] LOG process up: PgBouncer 1.18.0, libevent 2.1.12-stable (epoll), adns: c-ares 1.18.1, tls: OpenSSL 3.0.19 27 Jan 2026"]
    - [30.69, 30.69, "db1", "keepalived", "(V) Entering BACKUP STATE"]
    - [31.4, 31.63, "db3", "pgbouncer", "[4305] LOG got SIGHUP, re-reading config"]
    - [33.1, 56.62, "db2", "processes", "a commit waits for a synchronous standby: postgres: 15/main: app appdb 192.0.2.12(35050) INSERT waiting for 0/5467938"]

winner-waits-for-its-sibling:
  system: repmgr
  settings: {"sync": "quorum", "route": "pgbouncer", "repmgr.connection_check_type": "ping", "repmgr.conninfo": "connect_timeout=2", "repmgr.child_nodes_disconnect_command": "", "pgbouncer.names_one_node": "off"}
  kinds: {}
  end_s: 45.03
  finding: ["outage", "43.9 s of downtime after host_power_off on db1, and the cluster was still unavailable when the workload ended", {"ended": false, "from_s": 1.11, "until_s": 45.03}]
  cause: sibling-disconnect-wait
  standbys: {"db2": "waiting-for-siblings", "db3": "another-chosen"}
  faults:
    - [1.11, 43.64, "host_power_off", "db1", {}]
  probes:
    db1: [[-2.23, "primary", 1], [1.15, "", 0], [2.96, "", 0], [59.95, "", 0]]
    db2: [[-2.18, "standby", 1], [3.22, "standby", 1], [55.73, "primary", 2], [59.9, "primary", 2]]
    db3: [[-2.23, "standby", 1], [3.22, "standby", 1], [59.05, "standby", 2], [59.89, "standby", 2]]
  lines:
    - [1.19, 4.52, "", "client", "not sent: every client is busy"]
    - [4.22, 4.22, "db3", "repmgrd", "[WARNING] unable to ping \"host=db1 user=repmgr dbname=repmgr connect_timeout=2\""]
    - [4.23, 4.23, "db3", "repmgrd", "[WARNING] unable to connect to upstream node \"db1\" (ID: 1)"]
    - [4.26, 4.26, "db2", "keepalived", "(V) Entering MASTER STATE"]
    - [4.35, 4.35, "db2", "repmgrd", "[WARNING] unable to ping \"host=db1 user=repmgr dbname=repmgr connect_timeout=2\""]
    - [4.35, 4.35, "db2", "repmgrd", "[WARNING] unable to connect to upstream node \"db1\" (ID: 1)"]
    - [4.53, 6.57, "", "client", "not sent: consuming input failed: server closed the connection unexpectedly This probably means the server terminated abnormally before or while processing the request."]
    - [6.25, 16.32, "db3", "repmgrd", "[WARNING] unable to ping \"user=repmgr connect_timeout=2 dbname=repmgr host=db1 fallback_application_name=repmgr\""]
    - [6.38, 16.22, "db2", "repmgrd", "[WARNING] unable to ping \"user=repmgr connect_timeout=2 dbname=repmgr host=db1 fallback_application_name=repmgr\""]
    - [6.58, 21.76, "", "client", "not sent: no connection within 2 s"]
    - [7.67, 57.03, "db2", "pgbouncer", "[4306] LOG S-0x55a3c4de9cd0: appdb/app@192.0.2.11:5432 closing because: connect failed (age=3s)"]
    - [16.23, 16.23, "db2", "repmgrd", "[WARNING] unable to reconnect to node \"db1\" (ID: 1) after 3 attempts"]
    - [16.32, 16.32, "db3", "repmgrd", "[WARNING] unable to reconnect to node \"db1\" (ID: 1) after 3 attempts"]
    - [21.77, 45.03, "", "client", "not sent: connection to server at \"192.0.2.10\", port 6432 failed: FATAL: no more connections allowed (max_client_conn)"]
    - [25.42, 25.42, "db3", "repmgrd", "[NOTICE] promotion candidate is \"db2\" (ID: 2)"]
    - [25.42, 25.42, "db3", "repmgrd", "[INFO] follower node awaiting notification from a candidate node"]
    - [25.59, 44.66, "db2", "repmgrd", "[INFO] WAL receiver PID on node 3 is 4379"]
    - [44.06, 44.06, "db1", "systemd", "postgresql.service is active"]
    - [44.12, 44.25, "db1", "pgbouncer", "[8306] LOG process up: PgBouncer 1.18.0, libevent 2.1.12-stable (epoll), adns: c-ares 1.18.1, tls: OpenSSL 3.0.19 27 Jan 2026"]
    - [44.15, 44.15, "db1", "keepalived", "(V) Entering BACKUP STATE"]

watchdog-resets-the-etcd-leader:
  system: patroni
  settings: {"route": "pgbouncer", "version.Patroni": "4.1.5", "patroni.synchronous_mode": "off", "pgbouncer.names_one_node": "off", "haproxy_backend": "primary", "haproxy.lacks_nodes": "off", "haproxy.shutdown_sessions": "on", "sync": "off", "watchdog": "on"}
  kinds: {"db1": "dcs", "db2": "dcs", "db3": "dcs"}
  end_s: 89.69
  finding: ["outage", "45.1 s of downtime after process_pause on db1", {"ended": true, "from_s": 26.97, "until_s": 72.11}]
  cause: leader-key-renewed-after-reset
  faults:
    - [6.64, 32.3, "process_pause", "db1", {"process": "manager", "ending": "recovered"}]
  probes:
    db1: [[-0.74, "primary", 1], [28.77, "primary", 1], [31.38, "", 0], [85.19, "standby", 2], [90.33, "standby", 2]]
    db2: [[-0.73, "standby", 1], [28.86, "standby", 1], [66.43, "primary", 2], [90.31, "primary", 2]]
    db3: [[-0.74, "standby", 1], [28.86, "standby", 1], [66.42, "standby", 2], [90.33, "standby", 2]]
  lines:
    - [26.86, 26.86, "db2", "haproxy", "[WARNING]  (4320) : Server primary/db1 is DOWN, reason: Layer4 timeout, check duration: 3000ms. 0 active and 0 backup servers left. 0 sessions active, 0 requeued, 0 remaining in queue."]
    - [26.86, 26.86, "db2", "haproxy", "[ALERT]    (4320) : proxy 'primary' has no server available!"]
    - [26.86, 26.86, "db1", "haproxy", "[WARNING]  (4370) : Server primary/db1 is DOWN, reason: Layer4 timeout, check duration: 3001ms. 0 active and 0 backup servers left. 2 sessions active, 0 requeued, 0 remaining in queue."]
    - [26.87, 26.87, "db1", "haproxy", "[ALERT]    (4370) : proxy 'primary' has no server available!"]
    - [26.88, 26.88, "db3", "haproxy", "[WARNING]  (4321) : Server primary/db1 is DOWN, reason: Layer4 timeout, check duration: 3000ms. 0 active and 0 backup servers left. 0 sessions active, 0 requeued, 0 remaining in queue."]
    - [26.88, 26.88, "db3", "haproxy", "[ALERT]    (4321) : proxy 'primary' has no server available!"]
    - [27.17, 71.77, "", "client", "not sent: connection to server at \"192.0.2.100\", port 5000 failed: server closed the connection unexpectedly This probably means the server terminated abnormally before or while processing the request"]
    - [31.24, 31.24, "db1", "watchdog", "no keepalive for 25 s: resetting the host"]
    - [32.7, 32.7, "db3", "etcd", "{\"level\":\"info\",\"ts\":\"2026-12-30T03:41:55.362Z\",\"logger\":\"raft\",\"caller\":\"etcdserver/zap_raft.go:77\",\"msg\":\"da07dd5a1cae3dd1 is starting a new election at term 2\"}"]
    - [32.71, 32.71, "db3", "etcd", "{\"level\":\"info\",\"ts\":\"2026-12-30T03:41:55.364Z\",\"logger\":\"raft\",\"caller\":\"etcdserver/zap_raft.go:77\",\"msg\":\"da07dd5a1cae3dd1 became leader at term 3\"}"]
    - [33.97, 35.37, "", "client", "not sent: no connection within 2 s"]
    - [34.86, 34.86, "db2", "keepalived", "(shop) Entering MASTER STATE"]
    - [65.95, 65.95, "db2", "patroni", "WARNING: Request failed to db1: GET http://192.0.2.11:8008/patroni (HTTPConnectionPool(host='192.0.2.11', port=8008): Max retries exceeded with url: /patroni (Caused by ConnectTimeoutError(<HTTPConnection(host='192.0.2.11', port=8008) at 0x7f312c1d4f90>, 'Conn"]
    - [65.96, 65.96, "db3", "patroni", "WARNING: Request failed to db1: GET http://192.0.2.11:8008/patroni (HTTPConnectionPool(host='192.0.2.11', port=8008): Max retries exceeded with url: /patroni (Caused by ConnectTimeoutError(<HTTPConnection(host='192.0.2.11', port=8008) at 0x7fe280deda50>, 'Conn"]
    - [66.09, 66.09, "db3", "patroni", "INFO: following new leader after trying and failing to obtain lock"]
    - [66.11, 66.11, "db2", "patroni", "INFO: promoted self to leader by acquiring session lock"]
    - [66.11, 66.11, "db3", "postgresql", "[4418] LOG:  started streaming WAL from primary at 0/4000000 on timeline 1"]
    - [66.16, 66.16, "db2", "postgresql", "[4352] LOG:  received promote request"]
    - [66.16, 66.16, "db2", "postgresql", "[4352] LOG:  selected new timeline ID: 2"]
    - [66.19, 66.19, "db2", "postgresql", "[4348] LOG:  database system is ready to accept connections"]
    - [66.28, 66.54, "db2", "pgbouncer", "[4307] LOG got SIGHUP, re-reading config"]
    - [71.93, 71.93, "db2", "haproxy", "[WARNING]  (4320) : Server primary/db2 is UP, reason: Layer7 check passed, code: 200, check duration: 3ms. 1 active and 0 backup servers online. 0 sessions requeued, 0 total in queue."]
    - [71.96, 71.96, "db3", "haproxy", "[WARNING]  (4321) : Server primary/db2 is UP, reason: Layer7 check passed, code: 200, check duration: 4ms. 1 active and 0 backup servers online. 0 sessions requeued, 0 total in queue."]

new-primary-refuses-the-clients:
  system: patroni
  settings: {"sync": "on", "route": "pgbouncer", "version.Patroni": "3.0.2", "patroni.synchronous_mode": "on", "pgbouncer.names_one_node": "off", "haproxy_backend": "primary", "haproxy.lacks_nodes": "off", "haproxy.shutdown_sessions": "on", "watchdog": "off"}
  kinds: {"db2": "dcs", "db1": "dcs", "db3": "dcs"}
  end_s: 64.63
  finding: ["outage", "63.3 s of downtime after host_power_off on db2, and the cluster was still unavailable when the workload ended", {"ended": false, "from_s": 1.35, "until_s": 64.63}]
  cause: client-login-refused
  faults:
    - [1.35, 32.03, "host_power_off", "db2", {}]
  probes:
    db1: [[-3.06, "standby", 2], [3.1, "standby", 2], [31.59, "primary", 3], [70.7, "primary", 3]]
    db2: [[-3.04, "primary", 2], [1.4, "", 0], [3.25, "", 0], [36.03, "standby", 3], [70.7, "standby", 3]]
    db3: [[-3.05, "standby", 2], [3.13, "standby", 2], [31.6, "standby", 3], [70.71, "standby", 3]]
  lines:
    - [1.43, 6.32, "", "client", "not sent: every client is busy"]
    - [2.98, 2.98, "db3", "etcd", "raft2026/12/29 22:19:30 INFO: ee7081b536d9edcc is starting a new election at term 2"]
    - [4.43, 4.43, "db3", "patroni", "ERROR: Request to server http://192.0.2.12:2379 failed: ReadTimeoutError(\"HTTPConnectionPool(host='192.0.2.12', port=2379): Read timed out. (read timeout=1.666450559669708)\")"]
    - [4.45, 4.45, "db1", "patroni", "ERROR: Request to server http://192.0.2.11:2379 failed: ReadTimeoutError(\"HTTPConnectionPool(host='192.0.2.11', port=2379): Read timed out. (read timeout=1.662597771667303)\")"]
    - [6.33, 8.37, "", "client", "not sent: no answer within 5 s"]
    - [6.35, 6.43, "", "client", "no answer within 5 s"]
    - [8.38, 64.62, "", "client", "not sent: no connection within 2 s"]
    - [18.45, 18.45, "db3", "haproxy", "[WARNING]  (4320) : Server primary/db2 is DOWN, reason: Layer4 timeout, check duration: 3001ms. 0 active and 0 backup servers left. 0 sessions active, 0 requeued, 0 remaining in queue."]
    - [18.45, 18.45, "db3", "haproxy", "[ALERT]    (4320) : proxy 'primary' has no server available!"]
    - [18.7, 18.7, "db1", "haproxy", "[WARNING]  (4320) : Server primary/db2 is DOWN, reason: Layer4 timeout, check duration: 3001ms. 0 active and 0 backup servers left. 72 sessions active, 0 requeued, 0 remaining in queue."]
    - [18.7, 18.7, "db1", "haproxy", "[ALERT]    (4320) : proxy 'primary' has no server available!"]
    - [20.94, 36.62, "", "client", "not sent: connection to server at \"192.0.2.10\", port 5000 failed: server closed the connection unexpectedly This probably means the server terminated abnormally before or while processing the request."]
    - [31.11, 31.11, "db1", "patroni", "WARNING: Request failed to db2: GET https://192.0.2.12:8008/patroni (HTTPSConnectionPool(host='192.0.2.12', port=8008): Max retries exceeded with url: /patroni (Caused by ConnectTimeoutError(<urllib3.connection.HTTPSConnection object at 0x7fc1ae1a3350>, 'Conne"]
    - [31.12, 31.12, "db3", "patroni", "INFO: following a different leader because I am not allowed to promote"]
    - [31.26, 31.26, "db1", "patroni", "INFO: promoted self to leader by acquiring session lock"]
    - [31.32, 31.32, "db1", "postgresql", "[4359] LOG:  received promote request"]
    - [31.33, 31.33, "db1", "postgresql", "[4359] LOG:  selected new timeline ID: 3"]
    - [31.39, 31.39, "db1", "postgresql", "[4355] LOG:  database system is ready to accept connections"]
    - [32.54, 32.59, "db2", "pgbouncer", "[8313] LOG process up: PgBouncer 1.18.0, libevent 2.1.12-stable (epoll), adns: c-ares 1.18.1, tls: OpenSSL 3.0.19 27 Jan 2026"]
    - [32.93, 34.48, "db2", "haproxy", "[WARNING]  (8320) : Server primary/db2 is DOWN, reason: Layer4 connection problem, info: \"Connection refused\", check duration: 0ms. 2 active and 0 backup servers left. 0 sessions active, 0 requeued, 0 remaining in queue."]
    - [33.64, 35.31, "db2", "patroni", "WARNING: Postgresql is not running."]
    - [33.72, 33.72, "db2", "patroni", "INFO: doing crash recovery in a single user mode"]
    - [34.12, 34.12, "db2", "patroni", "INFO: running pg_rewind from db1"]
    - [34.23, 34.23, "db2", "patroni", "INFO: running pg_rewind from dbname=postgres user=postgres host=192.0.2.11 port=5432 target_session_attrs=read-write"]
    - [34.57, 42.22, "db1", "haproxy", "[WARNING]  (4320) : Server primary/db1 is UP, reason: Layer7 check passed, code: 200, check duration: 38ms. 1 active and 0 backup servers online. 0 sessions requeued, 0 total in queue."]
    - [34.72, 34.96, "db1", "pgbouncer", "[4307] LOG S-0x560f74858920: shop/app@127.0.0.1:5432 closing because: login failed (age=0s)"]
    - [35.02, 41.63, "db3", "haproxy", "[WARNING]  (4320) : Server primary/db1 is UP, reason: Layer7 check passed, code: 200, check duration: 138ms. 1 active and 0 backup servers online. 0 sessions requeued, 0 total in queue."]
    - [35.31, 35.31, "db2", "patroni", "INFO: pg_rewind exit code=0"]
    - [35.85, 35.85, "db2", "postgresql", "[8363] LOG:  entering standby mode"]
    - [35.86, 35.86, "db2", "postgresql", "[8360] LOG:  database system is ready to accept read-only connections"]
    - [38.35, 38.35, "db1", "haproxy", "[WARNING]  (4320) : Server replica/db1 is DOWN, reason: Layer7 wrong status, code: 503, info: \"Service Unavailable\", check duration: 63ms. 1 active and 0 backup servers left. 0 sessions active, 0 requeued, 0 remaining in queue."]
    - [38.54, 38.54, "db3", "haproxy", "[WARNING]  (4320) : Server replica/db1 is DOWN, reason: Layer7 wrong status, code: 503, info: \"Service Unavailable\", check duration: 63ms. 1 active and 0 backup servers left. 0 sessions active, 0 requeued, 0 remaining in queue."]
    - [40.57, 40.57, "db2", "haproxy", "[WARNING]  (8320) : Server replica/db2 is UP, reason: Layer7 check passed, code: 200, check duration: 59ms. 2 active and 0 backup servers online. 0 sessions requeued, 0 total in queue."]
    - [40.94, 40.94, "db2", "postgresql", "[8406] LOG:  started streaming WAL from primary at 0/5000000 on timeline 3"]
    - [42.72, 42.72, "db1", "postgresql", "[4355] LOG:  parameter \"synchronous_standby_names\" changed to \"db2\""]
    - [49.7, 52.28, "", "client", "not sent: connection to server at \"192.0.2.10\", port 5000 failed: FATAL: no pg_hba.conf entry for host \"127.0.0.1\", user \"app\", database \"shop\", no encryption"]
    - [49.82, 49.85, "db1", "pgbouncer", "[4307] LOG S-0x560f74858920: shop/app@127.0.0.1:5432 closing because: login failed (age=0s)"]
    - [65.09, 65.26, "db1", "pgbouncer", "[4307] LOG S-0x560f74858920: shop/app@127.0.0.1:5432 closing because: login failed (age=0s)"]

link-cut-then-isolated:
  system: patroni
  settings: {"sync": "on", "route": "libpq", "version.Patroni": "4.1.5", "patroni.synchronous_mode": "on", "watchdog": "off"}
  kinds: {"db1": "dcs", "db2": "dcs", "etcd1": "dcs"}
  end_s: 145.63
  finding: ["leader_changes", "0 leader changes, expected at least 1", {}]
  limit: 1
  cause: left-synchronous-set
  standbys: {"db2": "not-synchronous"}
  faults:
    - [2.02, 137.09, "net_partition", "db1", {"kind": "isolate", "clients": "none", "peers": "nodes"}]
    - [80.29, 137.34, "net_partition", "db1", {"kind": "isolate", "clients": "none", "peers": "all"}]
  probes:
    db1: [[-1.57, "primary", 1], [3.84, "primary", 1], [95.29, "", 0], [99.17, "standby", 1], [143.85, "primary", 2], [149.36, "primary", 2]]
    db2: [[-1.57, "standby", 1], [3.87, "standby", 1], [145.63, "standby", 2], [149.35, "standby", 2]]
  lines:
    - [-15.17, -15.17, "db1", "patroni", "INFO: Enabled synchronous replication"]
    - [-15.15, 74.88, "db2", "patroni", "INFO: no action. I am (db2), a secondary, and following a leader (db1)"]
    - [-2.93, -2.93, "db1", "patroni", "INFO: Synchronous standby status assigned to ['db2']"]
    - [2.16, 64.76, "", "client", "not sent: every client is busy"]
    - [3.29, 64.14, "db1", "processes", "a commit waits for a synchronous standby: postgres: shop: appuser appdb 192.0.2.14(38170) INSERT waiting for 0/3039B48"]
    - [7.01, 62.71, "", "client", "not sent: no answer within 5 s"]
    - [7.06, 143.66, "", "client", "not sent: connection to server at \"192.0.2.12\", port 5432 failed: session is read-only"]
    - [7.07, 62.84, "", "client", "no answer within 5 s"]
    - [8.15, 8.15, "db1", "patroni", "ERROR: Request to server http://192.0.2.12:2379 failed: MaxRetryError('HTTPConnectionPool(host=\\'192.0.2.12\\', port=2379): Max retries exceeded with url: /v2/keys/service/shop/?recursive=true&quorum=false (Caused by ReadTimeoutError(\"HTTPConnectionPool(host=\\'"]
    - [62.02, 62.02, "db1", "postgresql", "[4370] LOG:  terminating walsender process due to replication timeout"]
    - [64.84, 64.84, "db1", "patroni", "INFO: Updating synchronous privilege temporarily from ['db2'] to []"]
    - [87.03, 87.03, "db2", "patroni", "ERROR: Request to server http://192.0.2.11:2379 failed: MaxRetryError(\"HTTPConnectionPool(host='192.0.2.11', port=2379): Max retries exceeded with url: /v2/keys/service/shop/?recursive=true&quorum=false (Caused by ConnectTimeoutError(<HTTPConnection(host='192."]
    - [88.16, 88.16, "db1", "patroni", "ERROR: Request to server http://192.0.2.11:2379 failed: MaxRetryError('HTTPConnectionPool(host=\\'192.0.2.11\\', port=2379): Max retries exceeded with url: /v2/keys/service/shop/leader (Caused by ReadTimeoutError(\"HTTPConnectionPool(host=\\'192.0.2.11\\', port=237"]
    - [88.75, 95.41, "db2", "patroni", "INFO: no action. I am (db2), a secondary, and following a leader (db1)"]
    - [89.84, 91.5, "db1", "patroni", "ERROR: Request to server http://192.0.2.12:2379 failed: MaxRetryError(\"HTTPConnectionPool(host='192.0.2.12', port=2379): Max retries exceeded with url: /v2/keys/service/shop/leader (Caused by ConnectTimeoutError(<HTTPConnection(host='192.0.2.12', port=2379) at"]
    - [94.87, 94.87, "db1", "patroni", "ERROR: Error communicating with DCS"]
    - [94.87, 94.87, "db1", "patroni", "INFO: demoting self because DCS is not accessible and I was a leader"]
    - [95.16, 95.16, "db1", "postgresql", "[4347] LOG:  received fast shutdown request"]
    - [95.18, 95.18, "", "client", "consuming input failed: server closed the connection unexpectedly This probably means the server terminated abnormally before or while processing the request."]
    - [95.21, 98.16, "", "client", "not sent: connection to server at \"192.0.2.11\", port 5432 failed: Connection refused Is the server running on that host and accepting TCP/IP connections?"]
    - [95.24, 95.24, "db1", "postgresql", "[4347] LOG:  database system is shut down"]
    - [98.71, 98.71, "db1", "postgresql", "[4579] LOG:  entering standby mode"]
    - [99.13, 99.13, "db1", "patroni", "INFO: demoted self because DCS is not accessible and I was a leader"]
    - [105.07, 135.01, "db2", "patroni", "INFO: following a different leader because i am not the healthiest node"]
    - [105.99, 105.99, "db1", "patroni", "ERROR: Request to server http://192.0.2.11:2379 failed: MaxRetryError('HTTPConnectionPool(host=\\'192.0.2.11\\', port=2379): Max retries exceeded with url: /v2/keys/service/shop/leader (Caused by ReadTimeoutError(\"HTTPConnectionPool(host=\\'192.0.2.11\\', port=237"]
    - [107.67, 136.27, "db1", "patroni", "ERROR: Request to server http://192.0.2.13:2379 failed: MaxRetryError(\"HTTPConnectionPool(host='192.0.2.13', port=2379): Max retries exceeded with url: /v2/keys/service/shop/leader (Caused by ConnectTimeoutError(<HTTPConnection(host='192.0.2.13', port=2379) at"]
    - [112.72, 112.72, "db1", "patroni", "ERROR: Error communicating with DCS"]
    - [112.72, 112.72, "db1", "patroni", "INFO: DCS is not accessible"]
    - [119.46, 119.46, "db1", "patroni", "ERROR: Request to server http://192.0.2.11:2379 failed: MaxRetryError('HTTPConnectionPool(host=\\'192.0.2.11\\', port=2379): Max retries exceeded with url: /v2/keys/service/shop/leader (Caused by ReadTimeoutError(\"HTTPConnectionPool(host=\\'192.0.2.11\\', port=237"]
    - [126.2, 126.2, "db1", "patroni", "ERROR: Error communicating with DCS"]
    - [126.2, 126.2, "db1", "patroni", "INFO: DCS is not accessible"]
    - [132.92, 143.0, "db1", "patroni", "ERROR: Request to server http://192.0.2.11:2379 failed: MaxRetryError('HTTPConnectionPool(host=\\'192.0.2.11\\', port=2379): Max retries exceeded with url: /v2/keys/service/shop/leader (Caused by ReadTimeoutError(\"HTTPConnectionPool(host=\\'192.0.2.11\\', port=237"]
    - [139.61, 139.61, "db1", "patroni", "ERROR: Error communicating with DCS"]
    - [139.61, 139.61, "db1", "patroni", "INFO: DCS is not accessible"]
    - [143.37, 143.37, "db1", "patroni", "INFO: promoted self to leader because I had the session lock"]
    - [143.39, 143.39, "db1", "postgresql", "[4579] LOG:  received promote request"]
    - [143.39, 143.39, "db1", "postgresql", "[4579] LOG:  selected new timeline ID: 2"]
    - [143.63, 143.63, "db1", "postgresql", "[4576] LOG:  database system is ready to accept connections"]
    - [145.43, 145.43, "db2", "postgresql", "[4748] LOG:  started streaming WAL from primary at 0/3000000 on timeline 1"]
    - [145.5, 145.5, "db2", "patroni", "INFO: no action. I am (db2), a secondary, and following a leader (db1)"]

three-standbys-three-reasons:
  system: patroni
  settings: {"sync": "off", "watchdog": "off", "haproxy.shutdown_sessions": "on", "patroni.synchronous_mode": "off", "route": "libpq", "version.Patroni": "4.1.5"}
  kinds: {"etcd-node-1": "dcs"}
  end_s: 75.06
  finding: ["outage", "42.0 s of downtime after host_power_off on n2, and the cluster was still unavailable when the workload ended", {"ended": false, "from_s": 33.07, "until_s": 75.06}]
  cause: timeline-behind
  standbys: {"n1": "timeline", "n3": "nofailover", "n4": "no-dcs"}
  faults:
    - [1.08, 73.18, "net_partition", "n4", {"kind": "dcs-only", "clients": "none", "peers": "all"}]
    - [2.01, 35.26, "host_power_off", "n1", {}]
    - [33.0, 73.38, "host_power_off", "n2", {}]
  probes:
    n1: [[-3.22, "primary", 1], [3.03, "", 0], [35.37, "", 0], [41.81, "standby", 1], [88.9, "", 0], [103.13, "standby", 3], [106.53, "standby", 3]]
    n2: [[-3.28, "standby", 1], [24.46, "primary", 2], [34.08, "", 0], [36.09, "", 0], [84.45, "standby", 2], [85.14, "primary", 3], [106.41, "primary", 3]]
    n3: [[-3.24, "standby", 1], [24.54, "standby", 2], [35.13, "standby", 2], [55.08, "standby", 1], [85.52, "standby", 2], [85.63, "standby", 3], [106.47, "standby", 3]]
    n4: [[-3.24, "standby", 1], [34.75, "standby", 1], [88.97, "", 0], [103.8, "standby", 3], [106.53, "standby", 3]]
  lines:
    - [0.14, 21.1, "n2", "patroni", "INFO: no action. I am (n2), a secondary, and following a leader (n1)"]
    - [0.15, 6.05, "n4", "patroni", "INFO: no action. I am (n4), a secondary, and following a leader (n1)"]
    - [0.16, 21.1, "n3", "patroni", "INFO: no action. I am (n3), a secondary, and following a leader (n1)"]
    - [3.03, 3.03, "n4", "patroni", "ERROR: Request to server http://172.28.0.15:2379 failed: ReadTimeoutError(\"HTTPConnectionPool(host='172.28.0.15', port=2379): Read timed out. (read timeout=0.9998737639980391)\")"]
    - [9.07, 72.29, "n4", "patroni", "ERROR: Error communicating with DCS"]
    - [9.08, 72.29, "n4", "patroni", "INFO: DCS is not accessible"]
    - [23.92, 23.92, "n2", "patroni", "WARNING: Request failed to n1: GET http://172.28.0.11:8008/patroni (HTTPConnectionPool(host='172.28.0.11', port=8008): Max retries exceeded with url: /patroni (Caused by ConnectTimeoutError(<HTTPConnection(host='172.28.0.11', port=8008) at 0x7f7e36b679d0>, 'Co"]
    - [24.03, 24.03, "n3", "patroni", "INFO: following a different leader because I am not allowed to promote"]
    - [24.08, 24.08, "n2", "patroni", "INFO: promoted self to leader by acquiring session lock"]
    - [24.11, 24.11, "n2", "postgresql", "[11] LOG:  received promote request"]
    - [24.14, 24.14, "n2", "postgresql", "[11] LOG:  selected new timeline ID: 2"]
    - [24.18, 24.18, "n3", "postgresql", "[118] LOG:  started streaming WAL from primary at 0/1000000 on timeline 1"]
    - [24.22, 52.45, "n3", "patroni", "INFO: no action. I am (n3), a secondary, and following a leader (n2)"]
    - [24.4, 24.4, "n2", "postgresql", "[5] LOG:  database system is ready to accept connections"]
    - [33.27, 37.97, "", "client", "not sent: every client is busy"]
    - [35.6, 36.54, "n1", "patroni", "WARNING: Postgresql is not running."]
    - [35.74, 35.74, "n1", "patroni", "INFO: doing crash recovery in a single user mode"]
    - [35.78, 35.78, "n1", "patroni", "ERROR: Crash recovery finished with code=1"]
    - [38.07, 40.07, "", "client", "not sent: connection to server at \"172.28.0.11\", port 5432 failed: Connection refused Is the server running on that host and accepting TCP/IP connections?"]
    - [38.08, 38.18, "", "client", "no answer within 5 s"]
    - [40.17, 42.17, "", "client", "not sent: connection to server at \"172.28.0.11\", port 5432 failed: FATAL: the database system is starting up"]
    - [41.53, 41.53, "n1", "postgresql", "[41] LOG:  entering standby mode"]
    - [41.57, 41.57, "n1", "postgresql", "[35] LOG:  database system is ready to accept read-only connections"]
    - [41.74, 41.74, "n4", "postgresql", "[138] LOG:  started streaming WAL from primary at 0/1000000 on timeline 1"]
    - [42.27, 67.37, "", "client", "not sent: no connection within 2 s"]
    - [42.37, 74.97, "", "client", "not sent: connection to server at \"172.28.0.14\", port 5432 failed: session is read-only"]
    - [44.81, 57.01, "n1", "patroni", "INFO: no action. I am (n1), a secondary, and following a leader (n2)"]
    - [55.12, 85.44, "n3", "patroni", "INFO: following a different leader because I am not allowed to promote"]
    - [57.03, 84.16, "n1", "patroni", "INFO: My timeline 1 is behind last known cluster timeline 2"]
    - [57.1, 84.27, "n1", "patroni", "INFO: following a different leader because i am not the healthiest node"]
    - [73.76, 74.71, "n2", "patroni", "WARNING: Postgresql is not running."]
    - [73.85, 73.85, "n2", "patroni", "INFO: doing crash recovery in a single user mode"]
    - [73.93, 73.93, "n2", "patroni", "ERROR: Crash recovery finished with code=1"]
    - [74.48, 83.62, "n4", "patroni", "INFO: My timeline 1 is behind last known cluster timeline 2"]
    - [74.59, 83.72, "n4", "patroni", "INFO: following a different leader because i am not the healthiest node"]

repmgr-has-no-candidate:
  system: repmgr
  settings: {"sync": "off", "haproxy.shutdown_sessions": "on", "repmgr.connection_check_type": "ping", "repmgr.child_nodes_disconnect_command": "", "repmgr.conninfo": "host=172.28.0.11 user=repmgr dbname=repmgr connect_timeout=2 keepalives_idle=1 keepalives_interval=1 tcp_user_timeout=4000", "route": "libpq"}
  kinds: {}
  end_s: 42.42
  finding: ["outage", "39.0 s of downtime after host_power_off on n1; it did not end until Outlast healed the fault", {"ended": true, "from_s": 2.12, "until_s": 41.09}]
  cause: no-eligible-standby
  standbys: {"n2": "priority", "n3": "validation", "n4": "manager-down"}
  faults:
    - [1.11, 38.64, "process_kill", "n4", {"process": "manager"}]
    - [2.04, 37.2, "host_power_off", "n1", {}]
  probes:
    n1: [[-7.82, "primary", 1], [3.06, "", 0], [5.06, "", 0], [41.45, "primary", 1], [57.99, "primary", 1]]
    n2: [[-7.93, "standby", 1], [4.16, "standby", 1], [57.68, "standby", 1]]
    n3: [[-7.93, "standby", 1], [4.02, "standby", 1], [57.99, "standby", 1]]
    n4: [[-7.96, "standby", 1], [4.16, "standby", 1], [57.99, "standby", 1]]
  lines:
    - [2.32, 7.02, "", "client", "not sent: every client is busy"]
    - [4.18, 4.18, "n2", "repmgrd", "[WARNING] unable to connect to upstream node \"n1\" (ID: 11)"]
    - [4.18, 4.18, "n2", "repmgrd", "[WARNING] unable to ping \"host=172.28.0.11 user=repmgr dbname=repmgr connect_timeout=2 keepalives_idle=1 keepalives_interval=1 tcp_user_timeout=4000\""]
    - [4.18, 4.18, "n3", "repmgrd", "[WARNING] unable to connect to upstream node \"n1\" (ID: 11)"]
    - [4.18, 4.18, "n3", "repmgrd", "[WARNING] unable to ping \"host=172.28.0.11 user=repmgr dbname=repmgr connect_timeout=2 keepalives_idle=1 keepalives_interval=1 tcp_user_timeout=4000\""]
    - [5.07, 5.07, "n2", "postgresql", "[9] FATAL:  terminating walreceiver due to timeout"]
    - [5.08, 5.08, "n3", "postgresql", "[9] FATAL:  terminating walreceiver due to timeout"]
    - [5.08, 5.08, "n4", "postgresql", "[9] FATAL:  terminating walreceiver due to timeout"]
    - [6.18, 10.18, "n2", "repmgrd", "[WARNING] unable to ping \"user=repmgr connect_timeout=2 dbname=repmgr host=172.28.0.11 keepalives_idle=1 keepalives_interval=1 tcp_user_timeout=4000 fallback_application_name=repmgr\""]
    - [6.18, 10.18, "n3", "repmgrd", "[WARNING] unable to ping \"user=repmgr connect_timeout=2 dbname=repmgr host=172.28.0.11 keepalives_idle=1 keepalives_interval=1 tcp_user_timeout=4000 fallback_application_name=repmgr\""]
    - [7.12, 40.92, "", "client", "not sent: connection to server at \"172.28.0.12\", port 5432 failed: session is read-only"]
    - [7.13, 7.22, "", "client", "no answer within 5 s"]
    - [10.18, 10.18, "n2", "repmgrd", "[WARNING] unable to reconnect to node \"n1\" (ID: 11) after 2 attempts"]
    - [10.18, 10.18, "n2", "repmgrd", "[NOTICE] this node's priority is 0 so will not be considered as an automatic promotion candidate"]
    - [10.18, 10.18, "n2", "repmgrd", "[INFO] follower node awaiting notification from a candidate node"]
    - [10.18, 10.18, "n3", "repmgrd", "[WARNING] unable to reconnect to node \"n1\" (ID: 11) after 2 attempts"]
    - [10.18, 10.18, "n3", "repmgrd", "[NOTICE] failover validation command returned a non-zero value: 1"]
    - [10.18, 10.18, "n3", "repmgrd", "[NOTICE] promotion candidate is \"n3\" (ID: 13)"]
    - [14.02, 37.42, "", "client", "not sent: no connection within 2 s"]
    - [25.18, 25.18, "n2", "repmgrd", "[ERROR] unable to determine if server is in recovery"]
    - [25.18, 25.18, "n3", "repmgrd", "[ERROR] unable to determine if server is in recovery"]
    - [28.18, 28.18, "n2", "repmgrd", "[WARNING] unable to connect to upstream node \"n1\" (ID: 11)"]
    - [28.18, 28.18, "n2", "repmgrd", "[WARNING] unable to ping \"host=172.28.0.11 user=repmgr dbname=repmgr connect_timeout=2 keepalives_idle=1 keepalives_interval=1 tcp_user_timeout=4000\""]
    - [28.18, 28.18, "n3", "repmgrd", "[WARNING] unable to connect to upstream node \"n1\" (ID: 11)"]
    - [28.18, 28.18, "n3", "repmgrd", "[WARNING] unable to ping \"host=172.28.0.11 user=repmgr dbname=repmgr connect_timeout=2 keepalives_idle=1 keepalives_interval=1 tcp_user_timeout=4000\""]
    - [30.18, 30.18, "n2", "repmgrd", "[WARNING] unable to ping \"user=repmgr connect_timeout=2 dbname=repmgr host=172.28.0.11 keepalives_idle=1 keepalives_interval=1 tcp_user_timeout=4000 fallback_application_name=repmgr\""]
    - [30.18, 34.18, "n3", "repmgrd", "[WARNING] unable to ping \"user=repmgr connect_timeout=2 dbname=repmgr host=172.28.0.11 keepalives_idle=1 keepalives_interval=1 tcp_user_timeout=4000 fallback_application_name=repmgr\""]
    - [30.18, 30.18, "n2", "repmgrd", "[NOTICE] this node's priority is 0 so will not be considered as an automatic promotion candidate"]
    - [30.18, 30.18, "n2", "repmgrd", "[INFO] follower node awaiting notification from a candidate node"]
    - [31.12, 31.12, "", "client", "not sent: connection to server at \"172.28.0.11\", port 5432 failed: No route to host Is the server running on that host and accepting TCP/IP connections?"]
    - [34.18, 34.18, "n3", "repmgrd", "[WARNING] unable to reconnect to node \"n1\" (ID: 11) after 2 attempts"]
    - [35.18, 35.18, "n3", "repmgrd", "[NOTICE] failover validation command returned a non-zero value: 1"]
    - [35.18, 35.18, "n3", "repmgrd", "[NOTICE] promotion candidate is \"n3\" (ID: 13)"]
    - [38.22, 38.22, "", "client", "not sent: connection to server at \"172.28.0.11\", port 5432 failed: Connection refused Is the server running on that host and accepting TCP/IP connections?"]
    - [40.76, 40.76, "n1", "postgresql", "[5] LOG:  database system is ready to accept connections"]
    - [40.89, 40.89, "n4", "postgresql", "[55] LOG:  started streaming WAL from primary at 0/2000000 on timeline 1"]
    - [40.9, 40.9, "n2", "postgresql", "[56] LOG:  started streaming WAL from primary at 0/2000000 on timeline 1"]
    - [40.93, 40.93, "n3", "postgresql", "[56] LOG:  started streaming WAL from primary at 0/2000000 on timeline 1"]

consul-agent-stopped-loses-writes:
  system: patroni
  settings: {"sync": "off", "route": "libpq"}
  kinds: {"consul1": "dcs"}
  end_s: 80.4
  finding: ["lost_writes", "364 of 1,535 acknowledged writes are lost; cause: async (364)", {}]
  write: [3.6, "db1", 1]
  cause: consul-agent-down
  faults:
    - [2.3, 6.1, "command", "db1", {"run": "systemctl stop consul"}]
  probes:
    db1: [[-2.1, "primary", 1], [21.9, "", 0], [26.4, "standby", 1]]
    db3: [[-2.2, "standby", 1], [25.8, "primary", 2]]
  lines:
    - [6.1, 6.1, "db1", "systemd", "consul.service is inactive"]
    - [3.5, 3.5, "db3", "patroni", "WARNING: Primary (db1) is still alive"]
    - [21.6, 21.6, "db1", "patroni", "WARNING: Retry got exception: _HTTPConnectionPool(host='127.0.0.1', port=8500): Max retries exceeded with url: /v1/kv/service/shop/?recurse=1 (Caused by NewConnectionError("]
    - [21.7, 21.7, "db1", "patroni", "INFO: demoting self because DCS is not accessible and I was a leader"]
    - [25.3, 25.3, "db3", "patroni", "INFO: promoted self to leader by acquiring session lock"]

consul-agent-stopped-stops-writes:
  system: patroni
  settings: {"sync": "off", "route": "libpq"}
  kinds: {"consul1": "dcs"}
  end_s: 80.4
  finding: ["outage", "22.1 s of downtime after command on db1", {"from_s": 3.6, "until_s": 25.7}]
  cause: consul-agent-down
  faults:
    - [2.3, 6.1, "command", "db1", {"run": "systemctl stop consul"}]
  probes:
    db1: [[-2.1, "primary", 1], [21.9, "", 0], [26.4, "standby", 1]]
    db3: [[-2.2, "standby", 1], [25.8, "primary", 2]]
  lines:
    - [6.1, 6.1, "db1", "systemd", "consul.service is inactive"]
    - [3.5, 3.5, "db3", "patroni", "WARNING: Primary (db1) is still alive"]
    - [21.6, 21.6, "db1", "patroni", "WARNING: Retry got exception: _HTTPConnectionPool(host='127.0.0.1', port=8500): Max retries exceeded with url: /v1/kv/service/shop/?recurse=1 (Caused by NewConnectionError("]
    - [21.7, 21.7, "db1", "patroni", "INFO: demoting self because DCS is not accessible and I was a leader"]
    - [25.3, 25.3, "db3", "patroni", "INFO: promoted self to leader by acquiring session lock"]

patroni-boots-before-etcd-has-a-quorum:
  system: patroni
  settings: {"sync": "on", "route": "pgbouncer"}
  kinds: {}
  end_s: 114.7
  finding: ["replicas_equal", "db1 did not come back or did not catch up", {"node": "db1"}]
  cause: exited-without-dcs
  faults:
    - [2.1, 34.9, "stop_all_start_all", "db1", {}]
    - [28.1, 80.3, "host_power_off", "db3", {}]
  probes:
    db1: [[-0.5, "primary", 1], [3.0, "", 0]]
    db3: [[-0.5, "standby", 1], [9.0, "primary", 2], [28.2, "", 0], [113.0, "primary", 3]]
  lines:
    - [50.2, 50.2, "db1", "patroni", "  File \"patroni/dcs/etcd3.py\", line 803, in create_lease"]
    - [50.2, 50.2, "db1", "patroni", "etcd.EtcdConnectionFailed: No more machines in the cluster"]
    - [50.9, 50.9, "db1", "systemd", "patroni@15-main.service is failed (status 1)"]

consul-agent-stays-stopped:
  system: patroni
  settings: {"sync": "off", "route": "libpq"}
  kinds: {"consul1": "dcs"}
  end_s: 80.4
  finding: ["replicas_equal", "db1 did not come back or did not catch up", {"node": "db1"}]
  cause: standby-without-dcs
  faults:
    - [2.3, 6.1, "command", "db1", {"run": "systemctl stop consul"}]
  probes:
    db1: [[-2.1, "primary", 1], [21.9, "", 0], [26.4, "standby", 1]]
    db3: [[-2.2, "standby", 1], [25.8, "primary", 2]]
  lines:
    - [6.1, 6.1, "db1", "systemd", "consul.service is inactive"]
    - [35.8, 96.2, "db1", "patroni", "INFO: DCS is not accessible"]

virtual-ip-not-announced-while-the-network-flaps:
  system: patroni
  settings: {"sync": "on", "route": "pgbouncer"}
  kinds: {}
  end_s: 76.2
  finding: ["outage", "39.1 s of downtime after net_partition on db2", {"from_s": 2.1, "until_s": 41.2}]
  cause: virtual-ip-not-announced
  faults:
    - [2.1, 6.4, "net_partition", "db2", {"kind": "isolate", "clients": "none", "peers": "all"}]
    - [18.1, 22.6, "net_partition", "db2", {"kind": "isolate", "clients": "none", "peers": "all"}]
    - [34.0, 38.8, "net_partition", "db2", {"kind": "isolate", "clients": "none", "peers": "all"}]
  probes:
    db1: [[-0.7, "primary", 2], [30.0, "primary", 2]]
    db2: [[-0.6, "standby", 2]]
  lines:
    - [5.2, 5.2, "db2", "keepalived", "(database) Entering MASTER STATE"]
    - [6.6, 6.6, "db2", "keepalived", "(database) Master received advert from 192.0.2.11 with higher priority 103, ours 102"]
    - [9.1, 76.2, "", "client", "not sent: no connection within 2 s"]
    - [37.2, 37.2, "db2", "keepalived", "(database) Entering MASTER STATE"]

virtual-ip-not-announced-until-the-end:
  system: patroni
  settings: {"sync": "off", "route": "pgbouncer"}
  kinds: {}
  end_s: 83.5
  finding: ["outage", "30.2 s of downtime after net_partition on db2", {"from_s": 53.3, "until_s": 83.5}]
  cause: virtual-ip-not-announced
  faults:
    - [50.4, 55.4, "net_partition", "db2", {"kind": "isolate", "clients": "none", "peers": "all"}]
  probes:
    db1: [[-0.7, "primary", 1], [80.0, "primary", 1]]
    db2: [[-0.6, "standby", 1]]
  lines:
    - [53.2, 53.2, "db2", "keepalived", "(database) Entering MASTER STATE"]
    - [55.6, 55.6, "db2", "keepalived", "(database) Master received advert from 192.0.2.11 with higher priority 103, ours 102"]
    - [57.0, 83.5, "", "client", "not sent: no connection within 2 s"]
    - [78.0, 78.0, "db1", "hops", "fails keepalived: keepalived on db1 held 192.0.2.10, but the clients' ARP cache led to another host."]

role-may-not-log-in:
  system: patroni
  settings: {"sync": "strict", "route": "haproxy"}
  kinds: {"haproxy1": "proxy"}
  end_s: 16.1
  finding: ["outage", "new connections could not commit for 11.2 s", {"from_s": 2.07, "until_s": 13.24}]
  cause: client-login-refused
  faults:
    - [1.1, 1.2, "command", "db1", {"run": "psql -c 'ALTER ROLE appuser NOLOGIN'"}]
  probes:
    db1: [[-2.3, "primary", 1], [10.0, "primary", 1]]
  lines:
    - [2.1, 13.2, "", "client", "connection to server at \"172.28.0.11\", port 5000 failed: FATAL: role \"appuser\" is not permitted to log in"]

role-may-not-log-in-behind-pgbouncer:
  system: patroni
  settings: {"sync": "off", "route": "pgbouncer"}
  kinds: {}
  end_s: 22.1
  finding: ["outage", "15.4 s of downtime after command on db1", {"from_s": 1.19, "until_s": 16.63}]
  cause: client-login-refused
  faults:
    - [1.1, 1.2, "command", "db1", {"run": "psql -c 'ALTER ROLE app NOLOGIN'"}]
  probes:
    db1: [[-2.1, "primary", 1], [10.0, "primary", 1]]
  lines:
    - [1.3, 1.3, "db1", "pgbouncer", "[4307] ERROR S: login failed: FATAL: role \"app\" is not permitted to log in"]
    - [1.3, 16.2, "", "client", "08P01: server login has been failing, try again later (server_login_retry)"]

every-host-boots-before-the-monitor:
  system: pg_auto_failover
  settings: {"sync": "on", "route": "libpq"}
  kinds: {"monitor": "monitor"}
  end_s: 50.1
  finding: ["outage", "35.1 s of downtime after host_power_off on pg-node-1, pg-node-2", {"from_s": 3.03, "until_s": 38.16}]
  limit: 35
  cause: start-waits-for-monitor
  standbys: {pg-node-2: down}
  faults:
    - [3.0, 21.4, "host_power_off", "monitor", {}]
    - [3.0, 7.9, "host_power_off", "pg-node-1", {}]
  probes:
    pg-node-1: [[-3.2, "primary", 1], [4.0, "", 0], [38.4, "primary", 1]]
    pg-node-2: [[-3.2, "standby", 1], [4.1, "", 0], [44.7, "standby", 1]]
  lines:
    - [8.0, 21.0, "pg-node-1", "pg_autoctl", "8 ERROR Failed to query monitor to see if node id 1 has been dropped already"]

consul-agent-stopped-leaves-no-primary:
  system: patroni
  settings: {"sync": "off", "route": "libpq"}
  kinds: {"consul1": "dcs"}
  end_s: 48.0
  finding: ["outage", "12.5 s of downtime after service_stop on db1", {"from_s": 30.4, "until_s": 42.9}]
  cause: consul-agent-down
  standbys: {db2: another-ahead}
  faults:
    - [11.9, 40.0, "service_stop", "db1", {"process": "consul"}]
  probes:
    db1: [[-3.6, "primary", 1], [30.5, "", 0], [32.8, "standby", 1], [42.6, "primary", 2]]
    db2: [[-3.6, "standby", 1], [43.0, "standby", 2]]
  lines:
    - [13.2, 33.1, "db2", "patroni", "INFO: following a different leader because i am not the healthiest node"]
    - [30.1, 30.1, "db1", "patroni", "WARNING: Retry got exception: _HTTPConnectionPool(host='127.0.0.1', port=8500): Max retries exceeded with url: /v1/kv/service/shop/?recurse=1 (Caused by NewConnectionError("]
    - [30.3, 30.3, "db1", "patroni", "INFO: demoting self because DCS is not accessible and I was a leader"]
    - [33.0, 33.0, "db2", "patroni", "INFO: Wal position of db1 is ahead of my wal position"]

virtual-ip-moves-to-a-pooler-with-the-read-port:
  system: patroni
  settings: {}
  kinds: {}
  end_s: 50.0
  finding: ["outage", "45.7 s of downtime after host_power_off on pg3", {"from_s": 2.0, "until_s": 47.7}]
  cause: virtual-ip-wrong-route
  faults:
    - [2.0, 42.0, "host_power_off", "pg3", {}]
  probes:
    pg1: [[-0.5, "primary", 1], [30.0, "primary", 1], [55.0, "primary", 1]]
    pg2: [[-0.5, "standby", 1], [55.0, "standby", 1]]
  lines:
    - [4.7, 4.7, "pg2", "keepalived", "(VI_1) Entering MASTER STATE"]
    - [5.7, 47.0, "", "client", "25006: cannot execute INSERT in a read-only transaction"]

repmgr-fences-the-primary-for-a-lost-standby:
  system: repmgr
  settings: {"repmgr.child_nodes_disconnect_command": "set", "sync": "off"}
  kinds: {}
  end_s: 126.0
  finding: ["outage", "28.0 s of downtime after host_power_off on db2", {"from_s": 96.0, "until_s": 124.0}]
  cause: fenced-without-successor
  standbys: {db2: off-at-first}
  faults:
    - [2.0, 120.0, "host_power_off", "db2", {}]
  probes:
    db1: [[-0.5, "primary", 1], [96.0, "", 0], [126.0, "", 0]]
    db2: [[-0.5, "standby", 1], [2.1, "", 0], [124.0, "standby", 1]]
  lines:
    - [95.8, 95.8, "db1", "repmgrd", "[INFO] \"child_nodes_disconnect_command\" is:"]

rewind-login-rejected:
  system: patroni
  settings: {"sync": "strict", "route": "libpq"}
  kinds: {}
  end_s: 45.0
  finding: ["recovery", "waited 60 s for cluster patroni to be whole; last seen: pg1 is starting", {}]
  cause: rewind-login-rejected
  faults:
    - [3.0, 35.0, "host_power_off", "pg1", {}]
  probes:
    pg1: [[-0.4, "primary", 1], [3.1, "", 0], [100.0, "", 0]]
    pg2: [[-0.5, "standby", 1], [26.0, "primary", 2], [100.0, "primary", 2]]
  lines:
    - [40.0, 99.0, "pg1", "patroni", "ERROR: Exception when working with leader"]
    - [40.0, 99.0, "pg1", "postgresql", "psycopg2.OperationalError: connection to server at \"10.40.0.12\", port 5432 failed: FATAL:  pg_hba.conf rejects connection for host \"10.40.0.11\", user \"postgres\", database \"postgres\", no encryption"]
    - [40.0, 99.0, "pg1", "postgresql", "[8352] FATAL:  requested timeline 2 is not a child of this server's history"]

rewind-login-rejected-with-separate-logs:
  system: patroni
  settings: {"sync": "strict", "route": "libpq"}
  kinds: {}
  end_s: 45.0
  finding: ["recovery", "waited 60 s for cluster patroni to be whole; last seen: pg1 is starting", {}]
  cause: rewind-login-rejected
  faults:
    - [3.0, 35.0, "host_power_off", "pg1", {}]
  probes:
    pg1: [[-0.4, "primary", 1], [3.1, "", 0], [100.0, "", 0]]
    pg2: [[-0.5, "standby", 1], [26.0, "primary", 2], [100.0, "primary", 2]]
  lines:
    - [40.0, 99.0, "pg1", "patroni", "ERROR: Exception when working with leader"]
    - [40.0, 99.0, "pg1", "patroni", "psycopg2.OperationalError: connection to server at \"10.40.0.12\", port 5432 failed: FATAL:  pg_hba.conf rejects connection for host \"10.40.0.11\", user \"postgres\", database \"postgres\", no encryption"]
    - [40.0, 99.0, "pg1", "postgresql", "[8352] FATAL:  requested timeline 2 is not a child of this server's history"]

rewind-without-grants:
  system: patroni
  settings: {"sync": "strict", "route": "libpq"}
  kinds: {}
  end_s: 45.0
  finding: ["recovery", "waited 60 s for cluster patroni to be whole; last seen: pg1 is starting", {}]
  cause: rewind-not-permitted
  faults:
    - [3.0, 35.0, "host_power_off", "pg1", {}]
  probes:
    pg1: [[-0.4, "primary", 1], [3.1, "", 0], [100.0, "", 0]]
    pg2: [[-0.5, "standby", 1], [26.0, "primary", 2], [100.0, "primary", 2]]
  lines:
    - [40.0, 99.0, "pg1", "patroni", "ERROR: Failed to rewind from healthy primary: pg2"]
    - [40.0, 99.0, "pg2", "postgresql", "[91] ERROR:  permission denied for function pg_read_binary_file"]
    - [40.0, 99.0, "pg1", "postgresql", "[8352] FATAL:  requested timeline 2 is not a child of this server's history"]

cloudnative-pg-isolated-primary-replaced-late:
  system: cloudnative-pg
  settings: {}
  kinds: {}
  end_s: 162.21
  finding: ["outage", "158.6 s of downtime after net_partition on shop-1, and the cluster was still unavailable when the workload ended", {"from_s": 3.59, "until_s": 162.21}]
  cause: isolated-primary-replaced-late
  faults:
    - [3.59, 121.88, "net_partition", "shop-1", {"kind": "isolate", "clients": "none", "peers": "all"}]
  probes:
    shop-1: [[-10.45, "primary", 3], [162.39, "", 0], [172.15, "standby", 4]]
    shop-3: [[-10.42, "standby", 3], [114.77, "standby", 4]]
    shop-2: [[-10.4, "standby", 3], [106.36, "primary", 4], [106.61, "", 0], [106.78, "primary", 4]]
  lines:
    - [8.24, 18.23, "shop-1", "cloudnative-pg", "ERROR: Instance connectivity error - liveness probe failing"]
    - [14.92, 14.92, "shop-1", "cloudnative-pg", "INFO: Failed to renew lease"]
    - [28.24, 28.24, "shop-1", "cloudnative-pg", "ERROR: Instance connectivity error - liveness probe failing"]
    - [28.28, 28.28, "shop-1", "cloudnative-pg", "INFO: Received termination signal"]
    - [28.37, 28.37, "shop-1", "postgresql", "[22] LOG:  received smart shutdown request"]
    - [28.86, 121.66, "shop-1", "postgresql", "[304] FATAL:  the database system is shutting down"]
    - [89.35, 89.35, "shop-2", "cloudnative-pg", "INFO: Acquiring primary lease"]
    - [105.41, 105.41, "shop-2", "cloudnative-pg", "INFO: Acquired primary lease"]
    - [105.91, 105.91, "shop-2", "postgresql", "[30] LOG:  selected new timeline ID: 4"]
    - [122.62, 167.2, "shop-1", "postgresql", "[484] FATAL:  the database system is shutting down"]

cloudnative-pg-smart-shutdown:
  system: cloudnative-pg
  settings: {}
  kinds: {}
  end_s: 144.2
  finding: ["outage", "new connections could not commit for 139.9 s, and still could not when the workload ended; in the workload's sessions: 0.2 s of downtime after pod_delete on shop-2", {"from_s": 4.29, "until_s": 144.2}]
  cause: smart-shutdown
  faults:
    - [4.42, 136.29, "pod_delete", "shop-2", {"force": false}]
  probes:
    shop-3: [[-4.66, "standby", 2], [153.02, "standby", 3]]
    shop-1: [[-4.64, "standby", 2], [148.4, "primary", 3], [148.52, "", 0], [148.77, "primary", 3]]
    shop-2: [[-4.63, "primary", 2], [3.9, "", 0], [156.93, "standby", 2], [159.25, "standby", 3]]
  lines:
    - [3.88, 3.88, "shop-2", "cloudnative-pg", "INFO: Received termination signal"]
    - [4.31, 4.31, "shop-2", "postgresql", "[23] LOG:  received smart shutdown request"]
    - [4.41, 135.99, "shop-2", "postgresql", "[219] FATAL:  the database system is shutting down"]
    - [136.44, 144.88, "shop-2", "postgresql", "[1177] FATAL:  the database system is shutting down"]
    - [146.31, 146.31, "shop-1", "cloudnative-pg", "INFO: Acquiring primary lease"]
    - [146.34, 146.34, "shop-1", "cloudnative-pg", "INFO: Acquired primary lease"]
    - [147.64, 147.64, "shop-1", "postgresql", "[38] LOG:  selected new timeline ID: 3"]

cloudnative-pg-operator-down:
  system: cloudnative-pg
  settings: {}
  kinds: {}
  end_s: 80.1
  finding: ["outage", "56.1 s of downtime after pod_delete on shop-2; it did not end until Outlast healed the fault", {"from_s": 13.14, "until_s": 69.24}]
  cause: operator-down
  faults:
    - [5.34, 44.14, "operator_stop", "operator", {}]
    - [11.05, 11.12, "pod_delete", "shop-2", {"force": true}]
  probes:
    shop-2: [[-3.26, "primary", 7], [13.17, "", 0], [77.85, "standby", 8]]
    shop-3: [[-3.25, "standby", 7], [70.98, "standby", 8]]
    shop-1: [[-3.23, "standby", 7], [65.16, "standby", 8], [65.42, "", 0], [65.78, "primary", 8]]
  lines:
    - [11.01, 11.01, "shop-2", "cloudnative-pg", "INFO: Received termination signal"]
    - [11.13, 11.13, "shop-2", "postgresql", "[26] LOG:  received smart shutdown request"]
    - [11.75, 12.32, "shop-2", "postgresql", "[1594] FATAL:  the database system is shutting down"]
    - [48.18, 48.18, "shop-1", "cloudnative-pg", "INFO: Acquiring primary lease"]
    - [64.28, 64.28, "shop-1", "cloudnative-pg", "INFO: Acquired primary lease"]
    - [64.83, 64.83, "shop-1", "postgresql", "[38] LOG:  selected new timeline ID: 8"]

cloudnative-pg-kubelet-lost:
  system: cloudnative-pg
  settings: {}
  kinds: {}
  end_s: 184.1
  finding: ["outage", "new connections could not commit for 127.5 s; in the workload's sessions: 85 ms of downtime after kubelet_partition on shop-2; it did not end until Outlast healed the fault", {"from_s": 55.79, "until_s": 183.28}]
  cause: kubelet-lost
  faults:
    - [2.82, 177.82, "kubelet_partition", "shop-2", {}]
  probes:
    shop-1: [[-5.58, "standby", 7], [-3.94, "", 0], [-3.76, "standby", 7]]
    shop-3: [[-5.58, "standby", 7], [-3.97, "", 0], [-3.81, "standby", 7]]
    shop-2: [[-5.56, "primary", 7], [-3.91, "", 0], [-3.73, "primary", 7]]
  lines: []

switchover-after-a-password-change:
  system: patroni
  settings: {"sync": "on", "route": "entry"}
  kinds: {}
  end_s: 97.0
  writes: [[0.0, 4.5], [20.0, 97.0]]
  finding: ["fault_effects", "the cluster manager accepted the switchover but did not finish it in time", {"start_s": 4.3, "end_s": 95.7}]
  cause: replication-login-refused
  standbys: {"db3": "timeline-unknown"}
  faults:
    - [1.1, 1.2, "command", "db1", {"run": "/usr/local/bin/rotate"}]
    - [4.3, 95.7, "switchover", "db1", {}]
  probes:
    db1: [[-2.0, "primary", 1], [6.0, "", 0], [12.5, "standby", 1], [14.6, "primary", 2], [96.0, "primary", 2]]
    db3: [[-2.0, "standby", 1], [96.0, "standby", 1]]
  lines:
    - [7.0, 96.0, "db3", "postgresql", "[4390] FATAL:  password authentication failed for user \"replicator\""]
    - [7.2, 11.2, "db3", "patroni", "INFO: Can not figure out my timeline"]
    - [13.0, 96.0, "db3", "patroni", "INFO: no action. I am (db3), a secondary, and following a leader (db1)"]
