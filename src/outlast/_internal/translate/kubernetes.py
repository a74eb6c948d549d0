"""Helpers with which importers read Kubernetes objects, pod counts and the version in an image tag."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Final

from pydantic import JsonValue

from outlast._internal.base.config.cluster import NODES_MAX
from outlast._internal.base.config.document import Document, kind_of
from outlast._internal.base.config.formats.base import Path
from outlast._internal.base.config.importers.base import At, Source
from outlast._internal.base.wording import plural
from outlast._internal.deployment.formats.manifests import documents_in, resources_of
from outlast._internal.deployment.formats.values import switch
from outlast._internal.translate.draft import Draft, cluster_name
from outlast._internal.translate.evidence import Fact
from outlast._internal.translate.postgres import (
    note_unfilled_version,
    take_version,
    warn_of_one_server,
    why_no_user,
)
from outlast._internal.translate.walk import Walk, located_document

KUBERNETES_ONLY: Final = "applies only to Kubernetes"

_KIND: Final = re.compile(r"^kind:\s*[\"']?(\w+)", re.MULTILINE)
_TAG_VERSION: Final = re.compile(r"(?:^|.*\bpg)([1-3]\d(?:\.\d{1,2})?)(?!\d)")


@dataclass(frozen=True, slots=True)
class Resource:
    """One Kubernetes object. Key paths in ``document`` are relative to the object, even if it is an item of a List."""

    document: Document
    file: str

    def text(self, *path: str) -> str:
        """Return the text at a path, "" if there is none."""
        value = lookup(self.document.data, *path)
        return value if isinstance(value, str) else ""

    @property
    def at(self) -> At:
        """The location of the object's ``kind`` line."""
        return At(self.file, self.document.place(("kind",)).line, f"kind: {self.text('kind')}")


def lookup(data: object, *path: str | int) -> object:
    """Return the value at a path of nested mappings, or None."""
    for key in path:
        data = data.get(key) if isinstance(data, Mapping) else None
    return data


def subdocument(document: Document, root: Path, data: Mapping[str, JsonValue]) -> Document:
    """Return ``data``, the mapping at the path ``root``, as a separate document that keeps its line numbers."""
    places = {path[len(root) :]: at for path, at in document.places.items() if path[: len(root)] == root}
    return Document(data, {(): document.place(root), **places})


def resources(source: Source, wanted: re.Pattern[str], draft: Draft) -> Iterator[Resource]:
    """Yield the Kubernetes objects in a file, flattening ``List`` objects into their items.

    YAML documents that do not match the pattern ``wanted`` are skipped without being parsed.
    """
    for part in documents_in(source):
        if wanted.search(part.text):
            for found in resources_of(part, needs_version=False):
                yield Resource(located_document(source.file, found.data, found.line_of), source.file)
        elif kind := _KIND.search(part.text):
            line = part.line + part.text.count("\n", 0, kind.start())
            draft.leave_out(At(source.file, line, f"kind: {kind[1]}"), KUBERNETES_ONLY)


def whole_number(walk: Walk, *path: str | int, least: int = 0) -> int | None:
    """Return the whole number at a path, or None. Raises ConfigError for any other value."""
    value = walk.get(*path)
    if value is None or value == "":
        return None
    if not re.fullmatch(r"[0-9]{1,12}", str(value)) or int(str(value)) < least:
        raise walk.at(*path).error(f"must be an integer of at least {least}, got {kind_of(value)}")
    return int(str(value))


def flag(walk: Walk, *path: str | int) -> bool | None:
    """Return the boolean at a path, or None. Raises ConfigError for any other value."""
    value = switch(walk.get(*path))
    if value is not None and not isinstance(value, bool):
        raise walk.at(*path).error(f"must be true or false, got {kind_of(value)}")
    return value


def take_pods(draft: Draft, at: At, prefix: str, count: int, *, first: int = 0) -> None:
    """Add ``count`` pods to the imported cluster as nodes, numbered from ``first``.

    Unless ``--nodes`` was given, this raises ConfigError if the count is out of range or conflicts with another
    file.
    """
    if not 1 <= count <= NODES_MAX:
        if draft.options.nodes is None:
            raise at.error(
                f"the node count must be from 1 to {NODES_MAX}, got {count}",
                hint="use --nodes to set a different node count",
            )
        count = draft.options.nodes
    if count == 1:
        warn_of_one_server(draft, at)
    known = [node for node in draft.nodes if node.at.key == at.key]
    if known and len(known) != count and draft.options.nodes is None:
        raise at.error(
            f"this file has {plural(count, 'node')}, but {known[0].at.file} has {len(known)}",
            hint="import the merged file, or set the node count with --nodes",
        )
    for number in range(first, first + count):
        draft.node(f"{cluster_name(prefix) or 'pg'}-{number}", "", None, at)
    draft.accept(at, f"nodes: {count}", key=("nodes",))


def take_tag(draft: Draft, at: At, tag: str) -> None:
    """Import the PostgreSQL version in an image's tag, such as 16.4-bookworm or 2.15-pg16."""
    match = _TAG_VERSION.match(tag[:128])
    take_version(draft, match[1] if match else None, at)
    if match is None:
        note_unfilled_version(draft, tag, at)
        draft.unknown(Fact.VERSION, "the image tag contains no version", at)


def take_owner(draft: Draft, at: At, user: str) -> None:
    """Import the application's role, or note why the lab cannot use that name."""
    if reason := why_no_user(draft, user):
        draft.leave_out(at, reason, harmless=True)
    else:
        draft.take(
            at,
            ("user",),
            user,
            why="created with a generated password and ordinary application privileges",
            harmless=True,
        )


def warn_of_replica(draft: Draft, at: At) -> None:
    """Warn that the user's cluster is a replica of another cluster, which the lab does not reproduce."""
    draft.warn(
        at,
        "this cluster is a read-only replica of another cluster, but the lab runs it as a writable cluster",
    )


def environment(walk: Walk, *path: str) -> dict[str, tuple[str | int, ...]]:
    """Return the key path of each entry in a container's list of environment variables, by variable name."""
    entries = walk.get_unseen(*path)
    return {
        str(lookup(entry, "name")): (*path, index)
        for index, entry in enumerate(entries if isinstance(entries, list) else ())
    }
