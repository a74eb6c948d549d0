# Found by outlast attach, 2026-12-26. Once mended: outlast attach orders.yaml
# allow: what may be done beside looking: load, switchover, faults=NAME
name: orders
manager: patroni
nodes:
- {name: orders-0, host: orders-0, port: 5432, api: http://orders-0:8008}
- {name: orders-1, host: orders-1, port: 5432, api: http://orders-1:8008}
- {name: orders-2, host: orders-2, port: 5432, api: http://orders-2:8008}
system_id: '7723692568275161120'
database: postgres
user: postgres
sync: on
outage_s: 27.0
allow: []
sudo: false
python: python3
command_timeout_s: 25.0
limits: {disk_mb: 1024, nodes: 1}
kubernetes:
  context: outlast-test
  server: https://10.200.0.1:6443
  namespace: db
  operator: none
  selector: application=patroni,cluster-name=orders
  container: postgres
  role_label: role
  service: orders
  service_port: 5432
  secret: orders
  password_key: superuser-password
