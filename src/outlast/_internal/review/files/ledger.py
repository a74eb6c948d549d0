"""Accounts for every candidate file: the review has read it, rejected it or skipped it, for a stated reason."""

from __future__ import annotations

import os
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Final

from outlast._internal.deployment.discovery.file_names import kind_by_name
from outlast._internal.deployment.discovery.files import NOT_USED, UNRENDERED
from outlast._internal.deployment.facts.model import FACTS_FILE
from outlast._internal.deployment.hosts import VERSIONS_FILE
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.services import with_units
from outlast._internal.deployment.stack.clusters import UserClusters
from outlast._internal.deployment.stack.used_files import mark_unread_files
from outlast._internal.results.history.review import FileRecord, FileState, ReviewItem

_REJECTING_RULES: Final = (
    "unreadable-file",
    "syntax",
    "byte-order-mark",
    "line-ends",
    "not-utf-8",
    "stray-text",
)


class FileLedger:
    """Collects what became of each file while the clusters are reviewed."""

    def __init__(self, found: UserClusters) -> None:
        self._records: dict[str, FileRecord] = {}
        listing, manifests = found.listing, found.manifests
        self._enter("skipped", listing.skipped)
        self._enter(
            "skipped", dict.fromkeys([*(file.path for file in listing.on_hosts), *manifests.files], NOT_USED)
        )
        self._enter("skipped", dict.fromkeys(manifests.templates, UNRENDERED))
        self._enter("skipped", found.strays.unread)
        self._enter(
            "rejected", {path: reason for path, reason in listing.unreadable.items() if kind_by_name(path)}
        )
        self._enter("rejected", {error.file or "": error.reason for error in manifests.errors})
        self._loose = {
            cluster.name: [file.path for file in cluster.loose.files if file.path in listing.skipped]
            for cluster in found.clusters
            if cluster.loose
        }

    def add(self, deployment: Deployment, cluster: str) -> None:
        """Record the files of a reviewed cluster. `cluster` is "" for a file by itself."""
        stack, unused = deployment.stack, dict(deployment.stack.unused)
        read = {*self._loose.get(cluster, ()), *(source.file for source in deployment.sources)}
        if deployment.operated:
            read |= deployment.operated.values.overlays | deployment.operated.values.patch_files
        if stack.is_by_host:
            own = (Path(stack.origin, name) for name in ("hosts", VERSIONS_FILE, FACTS_FILE))
            read.update(map(str, filter(Path.is_file, own)))
            unused |= dict.fromkeys(_unread_on_hosts(deployment), "no service of its host reads it")
        beyond_limit = deployment.files_beyond_limit
        read.difference_update(beyond_limit)
        self._enter("skipped", unused)
        self._enter(
            "read",
            dict.fromkeys(
                read - unused.keys(),
                f"the cluster {cluster} uses it" if cluster else "it was reviewed by itself",
            ),
        )
        self._enter("skipped", dict.fromkeys(beyond_limit, "its configuration includes too many files"))

    def records(self, items: Iterable[ReviewItem]) -> tuple[FileRecord, ...]:
        """Return one record for each file, given the review's findings."""
        errors = (item for item in items if item.severity == "error" and item.rule in _REJECTING_RULES)
        self._enter("rejected", {item.file: item.summary for item in errors})
        return tuple(sorted(self._records.values(), key=lambda record: record.file))

    def _enter(self, state: FileState, reasons: Mapping[str, str]) -> None:
        """Record some files. A file counts as skipped only if nothing has read or rejected it."""
        for file, reason in reasons.items():
            path = os.path.abspath(file)  # noqa: PTH100 - a link has a record of its own
            if state != "skipped" or path not in self._records or self._records[path].state == "skipped":
                self._records[path] = FileRecord(file=file, state=state, reason=reason)


def _unread_on_hosts(deployment: Deployment) -> set[str]:
    stack = with_units(deployment.stack)  # This is a copy.
    mark_unread_files(stack)
    unread = {file.origin for host in stack.hosts for file in host.files.values() if not file.is_read}
    return unread - {owner.file.origin for owner in deployment.program_files}
