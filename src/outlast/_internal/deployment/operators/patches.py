"""Finds which values of which resources a kustomization may change. No patch is applied."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any, Final

from outlast._internal.base.config.importers.base import Source
from outlast._internal.base.errors import ConfigError
from outlast._internal.deployment.formats.manifests import ManifestResource, data_of, documents_in
from outlast._internal.deployment.operators.resource import has_placeholder

KeyPath = tuple[str, ...]
TextReader = Callable[[str], str | None]
"""Returns the text of a file that a kustomization names, or None if it cannot be read."""
EVERYTHING: Final[tuple[KeyPath, ...]] = ((),)


@dataclass(frozen=True, slots=True)
class OverlayPatch:
    """A change that an overlay may make.

    Attributes:
        target: The selector for the affected resources. Label selectors are assumed to match every resource.
        paths: The key paths that the patch may set.
    """

    target: Mapping[str, Any]
    paths: tuple[KeyPath, ...]

    def selects(self, resource: ManifestResource) -> bool:
        """Return whether the patch may apply to a resource, even if an overlay has added a name prefix or suffix."""
        name = str(self.target.get("name") or "")
        may_have_name = (
            has_placeholder([name, resource.name]) or resource.name in name or _may_match(name, resource.name)
        )
        return may_have_name and all(
            _may_match(str(self.target.get(key) or ""), value)
            for key, value in (("group", resource.group), ("kind", resource.kind))
        )


def _may_match(pattern: str, value: str) -> bool:
    """Return whether a regular expression may match a value.

    The expression is never run, because that could take very long. A literal name, or names joined by ``|`` without
    dots or parentheses, is compared as text. Any other pattern is assumed to match.
    """
    return (
        not re.fullmatch(r"[\w|()-]+|[\w.-]+", pattern)
        or value in re.split(r"[|()]", pattern)
        or "(" in pattern
    )


def patches_of(section: Mapping[str, Any], read: TextReader) -> Iterator[OverlayPatch]:
    """Yield the changes that a kustomization may make.

    ``section`` is a kustomization.yaml, the spec of a Flux Kustomization, or the ``kustomize`` section of an Argo
    CD Application.
    """
    for key in ("patches", "patchesJson6902", "patchesStrategicMerge"):
        for entry in listed(section.get(key)):
            yield from _patch(entry, read)
    for entry in listed(section.get("replacements")):
        is_file = isinstance(entry, dict) and "path" in entry
        yield from _replacements(_documents(read(str(entry["path"]))) if is_file else [entry])
    for entry in map(str, listed(section.get("transformers"))):
        yield from _transformers(_documents(entry if "\n" in entry else read(entry)), read)
    if section.get("namePrefix") or section.get("nameSuffix"):
        yield OverlayPatch({}, (("metadata", "name"),))
    if section.get("namespace") or section.get("targetNamespace"):
        yield OverlayPatch({}, (("metadata", "namespace"),))
    yield _annotating(section.get("commonAnnotations"))
    if isinstance(common := section.get("commonMetadata"), dict):
        yield _annotating(common.get("annotations"))


def _annotating(annotations: Any) -> OverlayPatch:
    keys = annotations if isinstance(annotations, dict) else ()
    return OverlayPatch({}, tuple(("metadata", "annotations", key) for key in keys))


def patch_files(section: Mapping[str, Any]) -> Iterator[str]:
    """Yield the names of the files that a kustomization uses as patches."""
    for key in ("patches", "patchesStrategicMerge"):
        for entry in listed(section.get(key)):
            name = entry.get("path") if isinstance(entry, dict) else entry
            if isinstance(name, str) and "\n" not in name:
                yield name


def listed(value: Any) -> list[Any]:
    """Return ``value`` if it is a list, or else an empty list."""
    return value if isinstance(value, list) else []


def _documents(text: str | None) -> list[Any] | None:
    """Return the parsed YAML documents of a text, or None if the text is missing or does not parse."""
    try:
        return None if text is None else [data_of(document) for document in documents_in(Source("", text))]
    except ConfigError:
        return None


def _patch(entry: Any, read: TextReader) -> Iterator[OverlayPatch]:
    if isinstance(entry, str):
        entry = {"patch": entry} if "\n" in entry else {"path": entry}
    if not isinstance(entry, dict):
        return
    target = entry["target"] if isinstance(entry.get("target"), dict) else {}
    content = read(str(entry["path"])) if entry.get("path") else entry.get("patch", entry)
    documents = _documents(content) if isinstance(content, str | None) else [content]
    if documents is None:
        yield OverlayPatch(target, EVERYTHING)
    for document in documents or ():
        if isinstance(document, list):
            yield OverlayPatch(target, tuple(path for step in document for path in _operation_paths(step)))
        elif isinstance(document, dict):
            yield OverlayPatch(target or _own_target(document), tuple(_merged_paths(document)))


def _own_target(patch: Mapping[str, Any]) -> dict[str, Any]:
    metadata = patch.get("metadata")
    return {
        "group": str(patch.get("apiVersion", "")).rpartition("/")[0],
        "kind": patch.get("kind"),
        "name": metadata.get("name") if isinstance(metadata, dict) else "",
    }


def _operation_paths(step: Any) -> Iterator[KeyPath]:
    """Yield the paths that a JSON patch operation changes.

    An operation on an entire list item counts for the whole list, because adding or removing an item shifts the
    others.
    """
    if not isinstance(step, dict) or step.get("op") == "test":
        return
    for pointer in (step.get("path"), step.get("from") if step.get("op") == "move" else None):
        if isinstance(pointer, str):
            keys = [key.replace("~1", "/").replace("~0", "~") for key in pointer.removeprefix("/").split("/")]
            is_item = keys[-1] == "-" or keys[-1].isdigit()
            yield _up_to_placeholder(keys[:-1] if is_item else keys)


def _up_to_placeholder(keys: list[str]) -> KeyPath:
    end = next((index for index, key in enumerate(keys) if not key or has_placeholder(key)), len(keys))
    return tuple(keys[:end])


def _merged_paths(patch: Any, path: KeyPath = ()) -> Iterator[KeyPath]:
    """Yield the key paths that a strategic merge patch changes.

    A list counts as one value, because such a patch replaces the whole list in a custom resource.
    """
    if not isinstance(patch, dict) or not patch or any(key.startswith("$") for key in patch):
        yield path
        return
    for key, value in patch.items():
        if (*path, key) not in (("apiVersion",), ("kind",), ("metadata", "name"), ("metadata", "namespace")):
            yield from _merged_paths(value, (*path, key))


def _replacements(documents: list[Any] | None) -> Iterator[OverlayPatch]:
    if documents is None:
        yield OverlayPatch({}, EVERYTHING)
        return
    for document in documents:
        for replacement in listed(document) or [document]:
            if not isinstance(replacement, dict):
                continue
            for target in listed(replacement.get("targets")):
                if isinstance(target, dict) and isinstance(target.get("select"), dict):
                    fields = listed(target.get("fieldPaths")) or ["metadata.name"]
                    yield OverlayPatch(target["select"], tuple(_field_path(str(field)) for field in fields))


def _field_path(field: str) -> KeyPath:
    """Return the keys of a dotted path up to its first selector, such as ``[name=db]`` or ``*``."""
    return _up_to_placeholder(re.split(r"[\[*]", field)[0].split("."))


def _transformers(documents: list[Any] | None, read: TextReader) -> Iterator[OverlayPatch]:
    """Yield the changes of Kustomize's transformers.

    The label and image transformers are treated as changing nothing. An unrecognised transformer is assumed to
    change everything.
    """
    if documents is None:
        yield OverlayPatch({}, EVERYTHING)
        return
    for document in filter(None, documents):
        kind = str(document.get("kind")) if isinstance(document, dict) else ""
        if kind in ("PatchTransformer", "PatchJson6902Transformer") and document and "jsonOp" not in document:
            yield from _patch(document, read)
        elif kind == "ReplacementTransformer" and document:
            yield from patches_of(document, read)
        elif kind == "NamespaceTransformer":
            yield OverlayPatch({}, (("metadata", "namespace"),))
        elif kind == "AnnotationsTransformer" and document:
            yield _annotating(document.get("annotations"))
        elif kind not in ("LabelTransformer", "ImageTagTransformer"):
            yield OverlayPatch({}, EVERYTHING)
