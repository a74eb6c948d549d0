# Values for Crunchy's postgrescluster chart.
name: ledger
postgresVersion: 16
instanceReplicas: 3
pgBouncerReplicas: 1
patroni:
  dynamicConfiguration: {synchronous_mode: true}
s3: {bucket: ledger, keySecret: backup-secret-1}
