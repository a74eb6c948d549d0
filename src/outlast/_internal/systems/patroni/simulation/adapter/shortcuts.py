"""Speeds up the simulated Patroni by caching or skipping work that does not affect Patroni's decisions."""

from __future__ import annotations

import functools
import json
import typing
from collections.abc import Mapping
from typing import Any

from outlast._internal.systems.patroni.simulation.adapter.sandbox import Sandbox, stand_in


def install(sandbox: Sandbox) -> None:
    """Give Patroni faster versions of the ``json`` and ``typing`` modules."""
    parse = functools.lru_cache(maxsize=64)(json.loads)

    def loads(text: str) -> object:
        # Parsing is cached, because every node parses every DCS key in every HA cycle. A shallow copy protects the
        # cached value, because Patroni changes only the outer dict.
        value = parse(text)
        return value.copy() if isinstance(value, dict) else value

    sandbox.overrides["patroni.dcs"] = {"json": stand_in(loads=loads, dumps=json.dumps)}
    # Patroni's calls such as cast(Dict[str, Any], x) build the type Dict[str, Any] every time they run. The built-in
    # dict and list do that faster.
    sandbox.modules["typing"] = stand_in(**vars(typing) | {"Dict": dict, "List": list})


def connect(sandbox: Sandbox, dynamic: Mapping[str, Any]) -> None:
    """Patch the loaded Patroni so that it caches some computed values and skips its replication slot logic.

    The caching is valid only because the dynamic configuration is constant and equal on all nodes.
    """
    store, postgresql = sandbox.load("patroni.dcs"), sandbox.load("patroni.postgresql").Postgresql
    modes = sandbox.load("patroni.global_config")
    modes.update(None, dynamic)
    _remember(type(modes), "")
    _remember(store.AbstractDCS, "_path")

    store.Cluster.should_enforce_hot_standby_feedback = lambda *_arguments: False
    store.Cluster.has_permanent_slots = lambda *_arguments: False
    # The minimum Patroni version matters only if a member runs Patroni 2.0 or older.
    store.Cluster.min_version = None
    postgresql.slots = lambda _self: {}

    build_query = postgresql.cluster_info_query.fget
    queries: dict[str, str] = {}

    def query_of_role(handler: Any) -> str:
        if handler._role not in queries:
            queries[handler._role] = build_query(handler)
        return queries[handler._role]

    postgresql.cluster_info_query = property(query_of_role)


def _remember(owner: type, suffix: str) -> None:
    """Turn each property of ``owner`` whose name ends with ``suffix`` into a cached property."""
    for name, member in list(vars(owner).items()):
        if name.endswith(suffix) and isinstance(member, property) and member.fget is not None:
            remembered = functools.cached_property(member.fget)
            remembered.__set_name__(owner, name)
            setattr(owner, name, remembered)
