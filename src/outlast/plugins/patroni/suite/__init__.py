"""The ``patroni`` suite, which checks each documented behaviour on a fresh cluster."""
