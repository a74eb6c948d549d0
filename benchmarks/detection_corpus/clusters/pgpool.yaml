rto: 50s
# Nothing stops a primary that was cut off, and the health check has no reserved connection.
accept: [primary-partition, frozen-primary, network-flaps, connections-exhausted]
