# Incidents of real clusters, cut down to what the rules read. Times are seconds into the load.
#   finding: name, summary, details      write: the first offending one; time, node, timeline
#   faults: start, end, name, target, parameters      probes: time, role, timeline      lines: first, last, node, log, text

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

failsafe-call-fails:
  system: patroni
  settings: {"sync": "on", "watchdog": "off", "haproxy.shutdown_sessions": "on", "route": "libpq"}
  kinds: {"etcd-node-1": "dcs"}
  end_s: 20.0
  finding: ["outage", "out for 10.722 s after dcs_kill on etcd-node-1, not over when the load ended", {"from_s": 9.28, "until_s": 20.0}]
  cause: failsafe-call-failed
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
  faults:
    - [1.2, 60.5, "host_power_off", "db1", {}]
  probes:
    db1: [[-0.5, "primary", 1], [1.3, "", 0]]
    db2: [[-0.5, "standby", 1], [60.4, "standby", 1]]
  lines:
    - [19.1, 59.0, "db2", "patroni", "WARNING: Watchdog device is not usable"]
