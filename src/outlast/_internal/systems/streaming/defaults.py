"""Renders the server settings of a cluster that has no manager, to be compared with PostgreSQL's defaults."""

from __future__ import annotations

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.lab.interfaces.defaults import RenderedSettings
from outlast._internal.postgres.servers.defaults import rendered_node
from outlast._internal.systems.streaming import settings


def rendered(spec: ClusterSpec, major: int) -> list[RenderedSettings]:
    """Return the server settings as they are rendered for the initial primary."""
    node = spec.primary()
    parameters = settings.parameters(spec, node, settings.eligible(spec, node.name))
    return [rendered_node(spec, parameters, major)]
