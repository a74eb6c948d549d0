"""Clusters that are not ours: found by asking, written down, watched, and touched only as far as a person allows."""

from outlast.registry import Plugin

PLUGIN = Plugin(
    traits={"attached": "outlast.plugins.postgres.traits:SERVER_TRAITS"},
    runtimes={"attached": ".runtime:RUNTIME"},
)
