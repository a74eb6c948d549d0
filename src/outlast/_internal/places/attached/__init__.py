"""Attaches the user's own clusters as labs. Outlast observes them, and changes them only as the user allows."""

from outlast.registry import Plugin

PLUGIN = Plugin(
    traits={"attached": "outlast.plugins.postgres.traits:SERVER_TRAITS"},
    adopters={"attached": ".runtime:RUNTIME"},
)
