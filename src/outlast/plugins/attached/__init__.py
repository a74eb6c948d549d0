"""The user's own clusters: discovered, recorded as labs, observed, and changed only as far as the user allows."""

from outlast.registry import Plugin

PLUGIN = Plugin(
    traits={"attached": "outlast.plugins.postgres.traits:SERVER_TRAITS"},
    adopters={"attached": ".runtime:RUNTIME"},
)
