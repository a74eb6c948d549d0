"""Converts the user's configuration files into a ClusterSpec for the cluster manager, such as Patroni.

Outlast needs such a spec to choose the failures to test and the fixes to try.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Sequence

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.base.errors import ConfigError
from outlast._internal.deployment.hosts import Stack
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.lab.interfaces.assessment import ObservedSymptom, Remedy
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.interfaces.registry import system
from outlast._internal.places.as_written.reading.reader import stack_of
from outlast._internal.places.as_written.section import facts_of
from outlast._internal.postgres.deployed.cluster import DeployedCluster
from outlast._internal.postgres.remedies import with_settings
from outlast._internal.postgres.system import PostgresSystem

_known: dict[str, DeployedCluster] = {}


def manager_system(spec: ClusterSpec) -> PostgresSystem[Cluster]:
    """Return the ``System`` plugin for the cluster manager, such as Patroni, that the user's files configure."""
    manager = system(facts_of(spec)["manager"])
    assert isinstance(manager, PostgresSystem)
    return manager


def deployed_cluster(spec: ClusterSpec, stack: Stack) -> DeployedCluster:
    """Return an object that converts the settings in the user's files into specs for their cluster manager.

    `stack` holds the hosts' files: either those that `spec` refers to, or an edited copy of them.
    """
    manager = manager_system(spec)
    return manager.deployed_cluster(manager.name, Deployment.of(stack), [node.name for node in spec.nodes])


def effective_spec(spec: ClusterSpec) -> ClusterSpec:
    """Return the settings that are in effect when a drill begins, which are those of the first primary."""
    return _known_cluster(spec).effective_spec


def remedies_on_any_node(spec: ClusterSpec, symptom: ObservedSymptom) -> Sequence[Remedy]:
    """Return the setting changes that may cure a symptom, taking every node's settings into account.

    The changes for the first primary's settings come first, and then those that only another node needs.
    """
    first, *others = _known_cluster(spec).specs()
    remedies = list(manager_system(spec).remedies(first, symptom))
    for other in (other for index, other in enumerate(others) if other not in (first, *others[:index])):
        for remedy in _valid_for(first, manager_system(spec).remedies(other, symptom)):
            if all(remedy.settings != known.settings for known in remedies):
                remedies.append(remedy)
    return remedies


def _valid_for(spec: ClusterSpec, remedies: Sequence[Remedy]) -> Iterator[Remedy]:
    for remedy in remedies:
        try:
            with_settings(spec, remedy.settings)
        except ConfigError:
            continue
        yield remedy


def _known_cluster(spec: ClusterSpec) -> DeployedCluster:
    if (key := json.dumps(facts_of(spec))) not in _known:
        _known[key] = deployed_cluster(spec, stack_of(spec))
    return _known[key]
