"""Attaches the user's own clusters as labs. Outlast observes them, and changes them only as the user allows."""

from outlast._internal.base.registry import Plugin

PLUGIN = Plugin(
    traits={"attached": "outlast._internal.postgres.traits:SERVER_TRAITS"},
    adopters={"attached": ".runtime:RUNTIME"},
)
