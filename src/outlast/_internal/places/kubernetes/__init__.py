"""Attaches to clusters in Kubernetes through the user's kubectl."""

from outlast._internal.base.registry import Plugin

PLUGIN = Plugin(
    systems={"cloudnative-pg": ".cloudnative.system:CloudNativeSystem"},
    traits={"cloudnative-pg": ".cloudnative.section:TRAITS"},
    sections={"cloudnative": ".cloudnative.section:SECTION"},
    faults={
        **dict.fromkeys(("node_drain", "pod_delete", "pod_evict"), ".pod_faults:FAULTS"),
        "kubelet_partition": ".faults.node_cut:KubeletPartition",
        "node_partition": ".faults.node_cut:NodePartition",
        "operator_stop": ".faults.operator_stop:OperatorStop",
        "pooler_delete": ".faults.pooler_delete:PoolerDelete",
        "rolling_update": ".faults.rolling_update:RollingUpdate",
    },
    drills="drills/*/*.yaml",
    suites="suites/*.yaml",
    platforms={"kubernetes": ".platform:KubernetesPlatform"},
)
