# Values for Bitnami's postgresql-ha chart.
postgresql:
  image: {tag: 15.8.0-debian-12-r0}
  replicaCount: 3
  username: clerk
  password: clerk-secret-1
  database: ledger
  syncReplication: true
  repmgrReconnectAttempts: 3
pgpool:
  adminPassword: admin-secret-2
