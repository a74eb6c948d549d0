"""The properties of the etcd system that Outlast can look up without loading the system's code."""

from __future__ import annotations

from typing import Final

from outlast._internal.base.config.traits import SystemTraits

TRAITS: Final = SystemTraits(node_prefix="etcd-node", builds=("etcd",))
