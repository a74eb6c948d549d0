"""Changes the manifests and Helm values of the Zalando, Crunchy, Percona and CloudNativePG operators."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from pydantic import JsonValue

from outlast._internal.base.config.document import dotted
from outlast._internal.base.config.formats.base import Path
from outlast._internal.base.config.importers.base import Source
from outlast._internal.deployment.formats.yaml_editing import mappings_in, with_values
from outlast._internal.postgres.editing.editor import (
    PARAMETERS,
    ConfigEditor,
    SettingsChange,
    Texts,
    option_value,
    plain_value,
    untested,
)
from outlast._internal.systems.patroni.editing.files import dynamic_settings, node_settings, placed, value_at
from outlast._internal.systems.patroni.importers import cloudnative, pgo_values

_CRUNCHY_TIMING: Final[Mapping[Path, str]] = {
    ("ttl",): "leaderLeaseDurationSeconds",
    ("loop_wait",): "syncPeriodSeconds",
}
_CHART_DEPTH_MAX: Final = 5
"""The maximum nesting depth at which a YAML document is searched for a Helm chart's values.

An Argo CD Application holds the values four levels down, and a chart dependency adds one level.
"""


class OperatorEditor(ConfigEditor):
    """The editor of a cluster's custom resource, or of the Helm values that generate the resource."""

    formats = ("operator", cloudnative.CHART.name, pgo_values.CHART.name)

    def edits(self, sources: Sequence[Source], change: SettingsChange) -> Iterator[Texts]:
        """Yield one candidate edit for each cluster that has values to set, those with a matching name first."""
        found = []
        for source in sources:
            for part in source.documents():
                document = part.yaml()
                line = min(place.line for place in document.places.values() if place.line)
                for root, mapping in mappings_in(dict(document.data)):
                    if values := _values(root, mapping, change):
                        is_other = value_at(mapping, ("metadata", "name")) != change.before.name
                        found.append((is_other, source, line, {(*root, *k): v for k, v in values.items()}))
        for _, source, line, values in sorted(found, key=lambda entry: entry[0]):
            yield {source.file: with_values(source.text, values, line=line, shared=False)}

    def follow_up(self, sources: Sequence[Source], change: SettingsChange) -> Sequence[str]:
        """Return the single rollout step: apply the manifest, and the operator updates the cluster."""
        return [
            untested(
                "Apply the change with kubectl apply or helm upgrade. The operator may restart the pods and "
                "switch over, which pauses writes."
            )
        ]

    def steps(self, change: SettingsChange) -> Sequence[str]:
        """Return a note that the manifest has no field for the change.

        No patronictl command is offered, because the operator would undo its effect.
        """
        settings = dynamic_settings(change) | node_settings(change)
        listed = ", ".join(f"{dotted(path)}: {option_value(value)}" for path, value in settings.items())
        text = (
            f"Outlast found no field in your manifest for the Patroni setting {listed}. Your operator may not "
            "support it."
        )
        return [text] if settings else []


def _values(root: Path, mapping: dict[str, JsonValue], change: SettingsChange) -> dict[Path, JsonValue]:
    """Return the values to set in a cluster's resource or Helm chart values. Any other mapping gives {}."""
    kind, chart = mapping.get("kind"), str(root[-1]) if root else ""
    if kind == "postgresql":
        return _zalando(mapping, change)
    if kind in ("PostgresCluster", "PerconaPGCluster"):
        return _crunchy(mapping, ("spec",), change)
    if kind == "Cluster":
        return _cloudnative(mapping, "spec", change)
    if kind is None and len(root) <= _CHART_DEPTH_MAX and root[-1:] != ("spec",):
        if cloudnative.CHART.matches(mapping, chart):
            return _cloudnative(mapping, "cluster", change)
        if pgo_values.CHART.matches(mapping, chart):
            return _crunchy(mapping, (), change)
    return {}


def _parameters(root: str, change: SettingsChange) -> dict[Path, JsonValue]:
    """Return the changed PostgreSQL parameters as strings, the only type that these resources accept."""
    return {(root, *PARAMETERS, name): plain_value(value) for name, value in change.parameters.items()}


def _zalando(resource: object, change: SettingsChange) -> dict[Path, JsonValue]:
    if change.changes_sync and change.after.sync == "quorum":  # Zalando's synchronous_mode is a boolean
        return {}
    settings: dict[Path, JsonValue] = {k: v for k, v in dynamic_settings(change).items() if len(k) == 1}
    return placed(resource, ("spec", "patroni"), settings) | _parameters("spec", change)


def _crunchy(resource: object, root: Path, change: SettingsChange) -> dict[Path, JsonValue]:
    values: dict[Path, JsonValue] = {}
    for path, value in dynamic_settings(change).items():
        if path in _CRUNCHY_TIMING:
            values[*root, "patroni", _CRUNCHY_TIMING[path]] = value
        elif path[:2] == PARAMETERS and value_at(resource, (*root, "config", "parameters")):
            values[*root, "config", *path[1:]] = plain_value(value) if isinstance(value, bool) else value
        else:
            values |= placed(resource, (*root, "patroni", "dynamicConfiguration"), {path: value})
    return values


def _cloudnative(resource: object, root: str, change: SettingsChange) -> dict[Path, JsonValue]:
    values = _parameters(root, change)
    # The operator refuses a ``synchronous`` section if minSyncReplicas or maxSyncReplicas is also set.
    has_older = any(value_at(resource, (root, key)) for key in ("minSyncReplicas", "maxSyncReplicas"))
    if change.changes_sync and change.after.sync != "off" and not has_older:
        section = (root, "postgresql", "synchronous")
        values[*section, "method"] = "any" if change.after.sync == "quorum" else "first"
        values[*section, "number"] = change.after.sync_standbys
        values[*section, "dataDurability"] = "required" if change.is_strict else "preferred"
    return values
