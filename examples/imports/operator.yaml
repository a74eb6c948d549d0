# A cluster manifest for the Zalando Postgres operator.
apiVersion: acid.zalan.do/v1
kind: postgresql
metadata:
  name: acid-ledger
spec:
  teamId: acid
  numberOfInstances: 3
  users:
    ledger: [superuser, createdb]
  databases:
    ledger: ledger
  postgresql:
    version: "16"
    parameters:
      shared_buffers: 32MB
      max_connections: "40"
      log_statement: all
  patroni:
    ttl: 20
    loop_wait: 2
    retry_timeout: 3
    synchronous_mode: true
    synchronous_mode_strict: false
    initdb:
      encoding: UTF8
      data-checksums: "true"
    pg_hba:
      - hostssl all all 0.0.0.0/0 md5
      - host all all 0.0.0.0/0 md5
  enableConnectionPooler: true
  volume:
    size: 5Gi
