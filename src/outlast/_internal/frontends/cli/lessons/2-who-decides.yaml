title: How the primary depends on etcd
text: >
  With Patroni, the primary holds a leader lock in etcd and renews it every few seconds. A majority of the etcd
  members now lose power. All three PostgreSQL servers are healthy and can reach one another.
question: What happens to clients that are writing?
answers:
  - Nothing. The database does not need etcd to commit.
  - They pause briefly, then continue on a new primary.
  - Their writes are refused until etcd has a quorum again.
right: 3
drill: [dcs-quorum-loss, --profile, fast]
explanation: >
  A primary that cannot renew its lock does not know whether another server has taken it. It steps down to avoid split
  brain, so the database is only as available as etcd. In Patroni's failsafe mode, the primary contacts the other
  nodes instead, and stays up as long as it can reach all of them.
next: outlast drill dcs-quorum-loss --profile fast --set patroni.failsafe_mode=true
