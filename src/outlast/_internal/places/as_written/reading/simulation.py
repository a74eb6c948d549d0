"""Translates the user's configuration files into a ClusterSpec for the simulator. Labs run the files themselves."""

from __future__ import annotations

import json
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.base.errors import OutlastError
from outlast._internal.deployment.hosts import Stack
from outlast._internal.deployment.services import running
from outlast._internal.deployment.stack.patches import patched
from outlast._internal.places.as_written.reading.reader import stack_of
from outlast._internal.places.as_written.section import facts_of
from outlast._internal.translate.assessed_cluster import translated_cluster
from outlast._internal.translate.evidence import ImportOptions

_known: dict[str, ClusterSpec | None] = {}


def simulated_spec(spec: ClusterSpec) -> ClusterSpec | None:
    """Return the cluster that ``outlast import`` would derive from the user's files, with nodes named after hosts.

    Return None if the importers cannot read the files.
    """
    facts = facts_of(spec)
    if (key := json.dumps(facts)) not in _known:
        _known[key] = _translated(spec)
    if (model := _known[key]) is None:
        return None
    hosts = {facts["hosts"][node.name]["member"]: node.name for node in spec.nodes}
    others = (name for member, name in hosts.items() if all(node.name != member for node in model.nodes))
    nodes = tuple(replace(node, name=hosts.get(node.name) or next(others, node.name)) for node in model.nodes)
    # The files ask for quorum mode, but the Patroni in use does not support it.
    if model.sync == "quorum" and spec.sync != "quorum":
        model = replace(model, sync=spec.sync, sync_strict=None, sync_standbys=1)
    # If another setting refers to the imported node names, renaming raises ValueError and the names are kept.
    with suppress(ValueError):
        model = replace(model, nodes=nodes, watchdog=spec.watchdog)
    return model


def _translated(spec: ClusterSpec) -> ClusterSpec | None:
    facts, stack = facts_of(spec), stack_of(spec)
    if any(patroni.more_configs for patroni in running(stack, "patroni")):
        return None  # the importers take one file for each node
    options = ImportOptions(facts["manager"], len(spec.nodes))
    with suppress(OutlastError), patched(facts["patch"]).active():
        return translated_cluster(_importable_files(stack), (), None, options).spec
    return None


def _importable_files(stack: Stack) -> Sequence[str]:
    """Return the paths of the user's files that the importers can read."""
    services = running(stack, "patroni", "repmgrd", "pgpool", "postgres", "haproxy", "pgbouncer")
    files = [
        service.host.files.get(path)
        for service in services
        for path in (service.config, *service.more_configs)
    ]
    files.append(stack.live_settings)
    return list(dict.fromkeys(file.origin for file in files if file and file.origin))
