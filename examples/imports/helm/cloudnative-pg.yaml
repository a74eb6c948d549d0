# Values for CloudNativePG's cluster chart.
type: postgresql
version:
  postgresql: "16"
cluster:
  instances: 3
  postgresql:
    synchronous: {method: any, number: 1}
    parameters: {max_connections: "60"}
  initdb: {database: ledger, owner: clerk}
backups:
  s3: {secretKey: backup-secret-1}
