rto: 40s
# Nothing stops a primary that was cut off, and a switchover does not repoint PgBouncer.
accept: [primary-partition, frozen-primary, network-flaps, switchover]
