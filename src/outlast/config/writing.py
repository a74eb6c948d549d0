"""A cluster, or a drill with its cluster, as the file that a person would write."""

from __future__ import annotations

import io
from collections.abc import Container, Mapping
from typing import Any, Final, cast

from pydantic import JsonValue
from ruamel.yaml import YAML
from ruamel.yaml.comments import CommentedMap, CommentedSeq

from outlast.config.cluster import ClusterSpec
from outlast.config.drill import DrillSpec
from outlast.config.loader import load_clusters, preset_names
from outlast.config.sections import SECTIONS
from outlast.config.serialise import to_document
from outlast.config.timeline_check import with_late_heals_at_end
from outlast.config.timeouts import NONE

LINE_CHARS: Final = 110
_ORDER: Final = (
    "name",
    "system",
    "nodes",
    "dcs",
    "services",
    "sync",
    "sync_strict",
    "sync_standbys",
    "profile",
)


def written(spec: ClusterSpec) -> str:
    """Return a cluster file that loads to an equal specification: only what is not the default anyway."""
    document = to_document(spec)
    count = len(spec.nodes)
    plainest = to_document(
        ClusterSpec(name=spec.name, system=spec.system, nodes=count, sync="off")  # type: ignore[arg-type]
    )
    kept = {
        key: value
        for key, value in document.items()
        if key in ("name", "system") or value != plainest.get(key)
    }
    kept |= {
        key: SECTIONS[key].changed(value)
        for key, value in spec.sections.items()
        if key in kept and SECTIONS[key].model
    }
    if "nodes" not in kept:
        kept["nodes"] = count
    if spec.traits.dcs and "dcs" not in kept:
        kept["dcs"] = len(spec.dcs)
    if isinstance(members := kept.get("dcs"), list):
        kept["dcs"] = [_without_role(member) for member in members]
    places = {key: place for place, key in enumerate(_ORDER)}
    ordered = sorted(kept.items(), key=lambda item: places.get(item[0], len(_ORDER)))
    return _yaml_text(dict(ordered), spec.sections if spec.traits.runs_user_files else ())


def written_drill(drill: DrillSpec, cluster: ClusterSpec) -> str:
    """Return a drill file that runs like this drill and brings its cluster along, as far as no preset has it."""
    drill = with_late_heals_at_end(drill)
    plainest = to_document(DrillSpec(name=drill.name))
    document = {
        key: value
        for key, value in to_document(drill).items()
        if key == "name" or (key != "cluster" and value != plainest[key])
    }
    for name, load in drill.workload.items():
        if load.timeouts:  # a null would be left out, and the default timeout would be back
            cast("Any", document)["workload"][name]["timeouts"] = {
                key: value or NONE for key, value in load.timeouts.items()
            }
    return yaml_text({**document, "cluster": _as_needs(cluster)})


def _as_needs(cluster: ClusterSpec) -> dict[str, JsonValue]:
    """Return the preset that is closest to a cluster, and the settings in which they differ."""
    document = to_document(cluster)
    differing = []
    for name in dict.fromkeys((*preset_names(), cluster.system)):
        preset = to_document(load_clusters(name)[0])
        if preset["system"] == cluster.system:
            own = {
                key: value for key, value in document.items() if key != "name" and value != preset.get(key)
            }
            if "ports" in own:  # a preset's ports yield to others by themselves; a file's do not
                own["ports_if_free"] = [name for name in cluster.ports_if_free if name in cluster.ports]
            differing.append({"preset": name, **own})
    return min(differing, key=len)


def yaml_text(document: Mapping[str, JsonValue]) -> str:
    """Return a document as the YAML that a person would write, its keys in their order."""
    # In a drill's cluster an empty value says something: it replaces the preset's.
    return _yaml_text(document, ("cluster",))


def _yaml_text(document: Mapping[str, JsonValue], with_empty_values: Container[str]) -> str:
    yaml, out = YAML(), io.StringIO()
    yaml.width = 2 * LINE_CHARS  # what fits a line is decided below, and never broken
    entries = {
        key: _laid_out(value, len(key), whole=key in with_empty_values) for key, value in document.items()
    }
    yaml.dump(CommentedMap(entries), out)
    return out.getvalue()


def _without_role(member: JsonValue) -> JsonValue:
    """Return a member of the DCS without the role of a PostgreSQL server, which it has only in the model."""
    return (
        {key: value for key, value in member.items() if key != "role"} if isinstance(member, dict) else member
    )


def _laid_out(value: JsonValue, indent: int, *, whole: bool = False) -> object:
    """Return a value on one line where it fits and holds nothing nested. whole: with its empty entries, too."""
    if isinstance(value, Mapping):
        entries = {
            key: _laid_out(inner, indent + len(key), whole=whole)
            for key, inner in value.items()
            if whole or inner not in (None, {}, [], "")
        }
        block: CommentedMap | CommentedSeq = CommentedMap(entries)
        inners = list(entries.values())
        chars = sum(len(f"{key}: {inner}, ") for key, inner in entries.items())
    elif isinstance(value, list):
        inners = [_laid_out(inner, indent) for inner in value]
        block = CommentedSeq(inners)
        chars = sum(len(f"{inner}, ") for inner in inners)
    else:
        return value
    is_flat = not any(isinstance(inner, CommentedSeq) or _is_block(inner) for inner in inners)
    if (
        is_flat
        and indent + chars < LINE_CHARS - 10
        and not (isinstance(value, list) and _has_mappings(inners))
    ):
        block.fa.set_flow_style()
    else:
        block.fa.set_block_style()
    return block


def _is_block(value: object) -> bool:
    return isinstance(value, CommentedMap) and value.fa.flow_style() is False


def _has_mappings(values: list[object]) -> bool:
    return any(isinstance(value, CommentedMap) for value in values)
