title: Split brain and fencing
text: >
  Patroni manages PostgreSQL, but Patroni itself can fail. It is now killed on the primary's host. PostgreSQL keeps
  running there and serving its clients. No watchdog is configured.
question: The leader lock expires and a standby is promoted. What does the old primary do?
answers:
  - It remains a primary, so for a while there are two.
  - It becomes a standby when it detects the new primary.
  - It shuts down, because Patroni is no longer running.
right: 1
drill: [manager-kill, --profile, fast, --set, sync=off, --set, watchdog=off]
explanation: >
  In the chart, two nodes are primary (P) at the same time. Nothing was left on the old primary's host to stop it, so
  the two servers accepted different writes. A watchdog prevents this by resetting the host when Patroni stops
  responding, which is called fencing. Synchronous replication also helps, because commits on the old primary wait for
  a standby that no longer follows it.
next: outlast drill manager-kill --profile fast --set sync=on --set watchdog=on
