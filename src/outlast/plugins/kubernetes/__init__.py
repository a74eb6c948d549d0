"""Attaches to clusters in Kubernetes through the user's kubectl."""

from outlast.registry import Plugin

PLUGIN = Plugin(
    faults=dict.fromkeys(("node_drain", "pod_delete", "pod_evict"), ".pod_faults:FAULTS"),
    drills="drills/*/*.yaml",
    suites="suites/*.yaml",
    platforms={"kubernetes": ".platform:KubernetesPlatform"},
)
