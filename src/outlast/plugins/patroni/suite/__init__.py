"""The checks of the suite ``patroni``: what its manual promises, each on a fresh cluster."""
