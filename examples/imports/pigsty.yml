# A Pigsty inventory.
all:
  children:
    etcd:
      hosts:
        10.50.0.21: {etcd_seq: 1}
        10.50.0.22: {etcd_seq: 2}
        10.50.0.23: {etcd_seq: 3}
      vars: {etcd_cluster: etcd}
    pg-shop:
      hosts:
        10.50.0.11: {pg_seq: 1, pg_role: primary}
        10.50.0.12: {pg_seq: 2, pg_role: replica}
        10.50.0.13: {pg_seq: 3, pg_role: replica}
      vars:
        pg_cluster: pg-shop
        pg_conf: crit.yml
        pg_rto: fast
        pg_users:
          - {name: shop, password: user-secret-1}
        pg_databases:
          - {name: shop}
  vars:
    version: v4.0.0
    pg_conf: oltp.yml
    pg_version: 18
    pg_admin_password: admin-secret-1
