"""Attaches to clusters in Kubernetes through the user's kubectl."""

from outlast.registry import Plugin

PLUGIN = Plugin(
    systems={"cloudnative-pg": "._cloudnative.system:CloudNativeSystem"},
    traits={"cloudnative-pg": "._cloudnative.section:TRAITS"},
    sections={"cloudnative": "._cloudnative.section:SECTION"},
    faults={
        **dict.fromkeys(("node_drain", "pod_delete", "pod_evict"), ".pod_faults:FAULTS"),
        "kubelet_partition": "._faults.node_cut:KubeletPartition",
        "node_partition": "._faults.node_cut:NodePartition",
        "operator_stop": "._faults.operator_stop:OperatorStop",
        "pooler_delete": "._faults.pooler_delete:PoolerDelete",
        "rolling_update": "._faults.rolling_update:RollingUpdate",
    },
    drills="drills/*/*.yaml",
    suites="suites/*.yaml",
    platforms={"kubernetes": ".platform:KubernetesPlatform"},
)
