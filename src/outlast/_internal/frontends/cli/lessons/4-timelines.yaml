title: How a failed primary rejoins the cluster
text: >
  The primary loses power under load, and a standby is promoted. Half a minute later, the old primary's host starts
  again. Its disk may contain rows that no other server received.
question: How does it become a standby of the new primary?
answers:
  - It sends its extra rows to the new primary, then starts streaming.
  - It is rewound to the point where the timelines diverged, then starts streaming.
  - It cannot rejoin without copying all the data again.
right: 2
drill: [primary-rejoin, --profile, fast]
explanation: >
  Each promotion starts a new timeline. Anything that the old primary wrote after the timelines diverged is discarded.
  pg_rewind restores the pages that changed since then, and the node starts streaming from there. The chart shows how
  soon it became a standby (s) after power returned. Without pg_rewind, it would have to be cloned from scratch.
next: outlast drill primary-rejoin --profile fast --set patroni.postgresql.use_pg_rewind=false
