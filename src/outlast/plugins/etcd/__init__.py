"""etcd: the consensus store under Patroni, and a system of its own."""

from outlast.registry import Plugin

PLUGIN = Plugin(
    systems={"etcd": ".system:SYSTEM"},
    presets="presets/*.yaml",
    suites={"consensus": ".suite"},
)
