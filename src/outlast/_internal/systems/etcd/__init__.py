"""etcd, both as Patroni's consensus store and as a system under test."""

from outlast._internal.base.registry import Plugin

PLUGIN = Plugin(
    systems={"etcd": ".system:SYSTEM"},
    traits={"etcd": ".traits:TRAITS"},
    sections={"etcd": ".section:ETCD"},
    models={"etcd": ".model:MODEL"},
    formats=dict.fromkeys(("porcupine-etcd", "etcd-robustness"), ".histories:FORMATS"),
    presets="presets/*.yaml",
    clients={"log/etcd": ".client:LOG_CLIENT", "kv/etcd": ".client:KV_CLIENT"},
    drills="drills/*/*.yaml",
    suites="suites/*.yaml",
    exporter_probes={"etcd": ".exporter:PROBES"},
)
