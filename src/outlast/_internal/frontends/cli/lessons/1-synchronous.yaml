title: Asynchronous replication and data loss
text: >
  Three servers replicate asynchronously, so the primary confirms a commit before any standby has received it. A
  network partition now separates the primary from the other servers. Its clients can still reach it and keep writing.
question: What happens to the writes that the primary commits during the partition?
answers:
  - The new primary receives them as soon as the network is repaired.
  - They are lost, even though the clients saw them commit.
  - There are none, because a primary without standbys refuses writes.
right: 2
drill: [primary-partition, --profile, fast, --set, sync=off]
explanation: >
  Look at the "writes" row of the chart. The primary kept accepting writes for a few seconds, until Patroni failed to
  renew its leader lock and demoted it. There was then no primary, because the other nodes had to wait for the lock to
  expire before promoting a standby. That standby had none of those writes, so the old primary had to discard them to
  follow it. With synchronous replication, each commit waits for a standby, so an isolated primary cannot confirm any
  commits.
next: outlast drill primary-partition --profile fast --set sync=strict
