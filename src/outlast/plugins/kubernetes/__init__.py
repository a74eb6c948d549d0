"""Attached clusters that run in Kubernetes, reached with nothing but the user's kubectl."""

from outlast.registry import Plugin

PLUGIN = Plugin(
    platforms={"kubernetes": ".platform:KubernetesPlatform"},
)
