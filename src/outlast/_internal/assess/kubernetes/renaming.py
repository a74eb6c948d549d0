"""Gives a test copy a name of its own.

The operator names claims after the Cluster, and some storage classes name directories after claims. A copy with the
original's name would get the original's data.
"""

from __future__ import annotations

import re
import secrets
from typing import Final

from outlast._internal.assess.kubernetes.resource_copy import ResourceCopy
from outlast._internal.base.config.formats.base import Path

STANDBY_LISTS: Final = ("standbyNamesPre", "standbyNamesPost")
_NAMING_LABELS: Final = ("cnpg.io/cluster", "cnpg.io/instanceName", "app.kubernetes.io/instance")
"""The labels in which the operator gives a pod the name of its Cluster or its instance."""


def unique_name() -> str:
    """Return a new name, for both a copy's namespace and its Cluster."""
    return f"outlast-{secrets.token_hex(4)}"


def rename_cluster(copy: ResourceCopy, old: str, new: str) -> None:
    """Replace the Cluster's name in a Cluster or a Pooler, so that its scheduling rules still select the same pods."""
    is_pooler = copy.original.kind == "Pooler"
    copy.set(("spec", "cluster", "name") if is_pooler else ("metadata", "name"), new)
    for path, text in copy.texts():
        own = re.fullmatch(rf"{re.escape(old)}(-\d+)?", text)
        if own and _holds_name(copy, path):
            copy.set(path, new + (own[1] or ""))
        elif path[-2:-1] == ("namespaces",) and text == copy.original.namespace:
            copy.set(path, new)


def _holds_name(copy: ResourceCopy, path: Path) -> bool:
    section = path[-2] if len(path) > 1 else ""
    if section == "values":
        return copy.get(*path[:-2], "key") in _NAMING_LABELS
    return section in STANDBY_LISTS or (section in ("labels", "matchLabels") and path[-1] in _NAMING_LABELS)
