"""Turns cluster and drill files into frozen, validated values.

    preset or file ─▶ document ─▶ with --set ─▶ validated ─▶ ClusterSpec, DrillSpec

``loader`` is the entry point. ``document`` parses text and records line numbers, ``overrides`` applies ``--set``,
and ``validate`` returns a model or raises a ConfigError with file, key and line. ``cluster`` and ``drill`` define
the models. Plugins extend the models through ``sections``, ``traits`` and ``choices``.

The package's names are imported on first use (PEP 562). This keeps commands that only inspect a running lab from
loading the YAML parser and the drill models. ``__init__.pyi`` lists the same names for type checkers.
"""

from importlib import import_module
from typing import Final

from outlast.moved import moved_names

_OFFERED: Final = {
    "cluster": (
        "ClusterSpec",
        "NodeSpec",
        "ServiceSpec",
    ),
    "drill": (
        "SYMBOLIC_TARGETS",
        "ClientsSpec",
        "ClusterNeeds",
        "DrillSpec",
        "TimelineEntry",
        "WorkloadSpec",
        "check_targets",
    ),
    "loader": (
        "drill_names",
        "drill_suites",
        "load_any",
        "load_cluster",
        "load_clusters",
        "load_drill",
        "preset_names",
        "stored_drill",
    ),
    "overrides": ("split_overrides",),
    "serialise": ("to_document",),
    "stored": (
        "read_stored_cluster",
        "stored_cluster",
    ),
}
_MOVED: Final = [
    "BackendSpec",
    "BalancerCluster",
    "BalancerSpec",
    "EnvSettings",
    "PoolConfig",
    "PostgresqlSpec",
    "ReplicaSpec",
    "load_balancers",
    "load_env_file",
]
"""Names that earlier releases exported from this package. ``moved.txt`` lists their new locations."""
_MODULE_OF: Final = {name: module for module, names in _OFFERED.items() for name in names}
__all__ = sorted((*_MODULE_OF, *_MOVED))  # noqa: PLE0605 - __init__.pyi spells it out


def __getattr__(name: str) -> object:
    if name in _MOVED:
        return moved_names(__name__)(name)
    if name not in _MODULE_OF:
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    value = getattr(import_module(f"{__name__}.{_MODULE_OF[name]}"), name)
    globals()[name] = value
    return value
