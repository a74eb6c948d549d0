title: Commits with an unknown outcome
text: >
  A client has sent COMMIT, and the primary loses power before it replies. Replication is synchronous, so no confirmed
  commit can be lost. However, this commit was never confirmed.
question: Was the transaction committed?
answers:
  - No. A transaction commits only if the client gets a reply.
  - Yes. The COMMIT was sent, so a standby has it.
  - Possibly. The client must check before it retries.
right: 3
drill: [primary-power-off, --profile, fast]
explanation: >
  Run "outlast report last" and look for the writes with an unknown outcome. Those clients waited for a reply that
  never came. Their rows may or may not be in the database. A client that simply retries may apply its transaction
  twice. A client that gives each transaction a unique key can retry safely.
next: outlast drill drivers-unknown-commit
