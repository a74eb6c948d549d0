# Values for Bitnami's postgresql chart.
architecture: replication
auth: {username: clerk, password: clerk-secret-1, database: ledger}
replication:
  synchronousCommit: "on"
  numSynchronousReplicas: 1
primary:
  extendedConfiguration: |
    max_connections = 60
readReplicas:
  replicaCount: 2
