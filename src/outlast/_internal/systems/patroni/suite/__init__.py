"""The ``patroni`` suite, which checks documented behaviours of Patroni, each on a fresh cluster."""
