"""Changes settings in the files that configure Patroni, and on a running cluster."""
