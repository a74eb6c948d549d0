"""Determines which of the user's cluster settings are missing from the exported configuration files."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Final

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.base.config.serialise import to_document

ROLES: Final = "nodes.role"
PRIORITIES: Final = "nodes.priority"
TAGS: Final = "nodes.tags"

_ALWAYS_HELD: Final = ("name", "system", "nodes", "dcs", "services", "subnet", "ports_if_free")
_OF_AN_IMPORT: Final = (
    "differences",
    "accept_differences",
    "accepted_differences",
    "client_route",
    "production_manager",
)
_NO_PLACE: Final = "the exported files have no equivalent setting"
_REASONS: Final = {
    **dict.fromkeys(("data", "dataset", "dataset_rows", "sample_rows"), "no data is exported"),
    **dict.fromkeys(
        ("runtime", "image", "network", "production_version", "extensions"),
        "this setting applies only to a lab",
    ),
    "hostnames": "exported members advertise IP addresses instead of host names",
}


@dataclass(frozen=True, slots=True)
class Coverage:
    """The settings of a cluster that its exported files cover.

    Attributes:
        held: The cluster file keys that the exported files represent. Use the constants ``ROLES``, ``PRIORITIES``
            and ``TAGS`` for per-node settings.
        gaps: The settings that the files omit or change, each mapped to the reason. A key may be nested, like
            ``pgpool.port``.
    """

    held: Iterable[str] = ()
    gaps: Mapping[str, str] = field(default_factory=dict)

    def __or__(self, other: Coverage) -> Coverage:
        return Coverage((*self.held, *other.held), {**self.gaps, **other.gaps})


def not_exported(spec: ClusterSpec, coverage: Coverage) -> dict[str, str]:
    """Return the reason, by key, for the coverage's gaps and for the non-default settings that it lacks."""
    held = {*_ALWAYS_HELD, *_OF_AN_IMPORT, *coverage.held}
    missing = {key: _REASONS.get(key, _NO_PLACE) for key in _stated_keys(spec) if key not in held}
    return missing | dict(coverage.gaps)


def _stated_keys(spec: ClusterSpec) -> list[str]:
    plain = to_document(ClusterSpec(name=spec.name, system=spec.system))
    of_nodes = {
        ROLES: spec.primary() != spec.nodes[0] or any(node.role == "read-only" for node in spec.nodes),
        PRIORITIES: any(node.priority is not None for node in spec.nodes),
        TAGS: any(node.tags for node in spec.nodes),
    }
    return [
        *(key for key, stated in of_nodes.items() if stated),
        *(key for key, value in to_document(spec).items() if value != plain.get(key)),
    ]
