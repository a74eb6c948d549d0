title: What an acknowledgement is worth
text: >
  Three servers replicate asynchronously: the primary answers "committed" before any standby has the row. Now the network cuts the
  primary off from the other servers. Its clients still reach it, and go on writing.
question: What happens to the writes that it acknowledges from then on?
answers:
  - The new primary has them as soon as the network is repaired.
  - They are lost, although every client was told that they are safe.
  - There are none. A primary without standbys refuses writes.
right: 2
drill: [primary-partition, --profile, fast, --set, sync=off]
explanation: >
  Look at the row "writes". The primary went on taking writes for a few seconds ("!"), until Patroni gave up renewing its lock and
  stopped it. Then comes a gap with no primary at all: the others had to wait for that lock to expire before they could promote a
  standby, which had none of those writes. To follow it, the old primary must discard them. With synchronous replication a commit
  waits for a standby, so a primary on its own acknowledges nothing.
next: outlast drill primary-partition --profile fast --set sync=strict
