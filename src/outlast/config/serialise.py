"""Converts a spec back to a document, so that a stored run can be repeated."""

from __future__ import annotations

from typing import TYPE_CHECKING, cast

from pydantic import JsonValue, TypeAdapter

from outlast.config.cluster import ClusterSpec

if TYPE_CHECKING:
    from _typeshed import DataclassInstance

# Omit each member's own `port` field from the document. A later override of the cluster's `ports` setting then
# replaces all fixed ports.
_PORT = {"__all__": {"port"}}


def to_document(spec: DataclassInstance) -> dict[str, JsonValue]:
    """Return a spec as JSON values that load to an equal spec.

    Default values are included, so that a stored run repeats identically after a default has changed.
    """
    exclude = {"nodes": _PORT, "dcs": _PORT, "services": _PORT} if isinstance(spec, ClusterSpec) else None
    document: dict[str, JsonValue] = TypeAdapter(type(spec)).dump_python(
        spec, mode="json", by_alias=True, exclude=exclude
    )
    if isinstance(spec, ClusterSpec):
        document["differences"] = [cast("JsonValue", entry.to_document()) for entry in spec.differences]
    return document
