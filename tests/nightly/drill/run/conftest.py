"""The tests in this directory share one Patroni cluster."""

from shared_cluster import _lab, _own_state_folder, _session_state, cluster, run, store  # noqa: F401
