"""Finds the ports and databases that a line of a proxy's configuration defines."""

from __future__ import annotations

from collections.abc import Iterator

from outlast._internal.deployment.formats.settings import FileSetting
from outlast._internal.deployment.formats.unknown import skipping_unknown
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.model.haproxy import HaproxyBackend, setting_at
from outlast._internal.results.history.features import FeatureKind, entry_name
from outlast._internal.review.subjects import once_per_deployment


def entries_defined_at(at: FileSetting, deployment: Deployment) -> tuple[str, ...]:
    """Return the names of the entries that a mistake in this line breaks."""
    return tuple(sorted(_entries_by_line(deployment).get((at.file, at.line), ())))


@once_per_deployment
def _entries_by_line(deployment: Deployment) -> dict[tuple[str, int | None], set[str]]:
    names: dict[tuple[str, int | None], set[str]] = {}
    with skipping_unknown:
        for name, line in _definitions(deployment):
            names.setdefault((line.file, line.line), set()).add(name)
    return names


def _definitions(deployment: Deployment) -> Iterator[tuple[str, FileSetting]]:
    for pooler in deployment.pgbouncer:
        yield entry_name(FeatureKind.PORT, str(pooler.listen_port)), pooler.settings["listen_addr"]
        for database in pooler.databases.values():
            if database.name != "*":
                yield entry_name(FeatureKind.DATABASE, database.name), database.at
    for haproxy in deployment.haproxy:
        for backend in haproxy.backends:
            yield from _port_definitions(backend)


def _port_definitions(backend: HaproxyBackend) -> Iterator[tuple[str, FileSetting]]:
    binds = [bound.line for bound in backend.ports]
    shared = [line.at for line in backend.section.lines if line not in binds]
    for bound in backend.ports:
        for place in (bound.line.at, backend.section.at, *shared):
            yield entry_name(FeatureKind.PORT, str(bound.port)), setting_at(place)
