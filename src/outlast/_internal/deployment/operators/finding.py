"""Finds the clusters that Kubernetes operators' manifests define in the user's files, and gives each a unique name."""

from __future__ import annotations

import os
import re
import unicodedata
from collections import Counter, defaultdict
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Final

from outlast._internal.base.config.formats.syntax_errors import NO_BREAK_SPACE
from outlast._internal.base.config.importers.base import Source
from outlast._internal.base.errors import ConfigError
from outlast._internal.deployment.discovery.walk import FileListing
from outlast._internal.deployment.formats.manifests import (
    ManifestDocument,
    ManifestResource,
    documents_in,
    resources_of,
)
from outlast._internal.deployment.formats.yaml import YamlLimitError, line_with_no_break_space
from outlast._internal.deployment.operators.cluster import OperatedCluster
from outlast._internal.deployment.operators.files import may_be_manifest, read_manifest
from outlast._internal.deployment.operators.index import ResourceIndex
from outlast._internal.deployment.operators.kinds import (
    CLUSTER_TYPES,
    GROUPS,
    ZALANDO_OPTIONS,
    is_reviewed,
    may_be_template,
)
from outlast._internal.deployment.operators.overlays import DEPLOYER_WORDS, KUSTOMIZATION_NAMES, OverlayGraph
from outlast._internal.deployment.operators.resource import ResourceValues

_WORDS: Final = (*GROUPS, *ZALANDO_OPTIONS)
_STATEMENT: Final = re.compile(r"^[ \t]*(\{\{|\{%|<%|%\{|#%|\$\{|\$\()", re.MULTILINE)
"""Matches a template statement, such as a loop or a condition, which decides which other lines exist."""
_STATEMENT_IN_COMMENT: Final = re.compile(r"#@ |#@[a-z]+/|#% ")
"""Matches the template statements of ytt and makejinja, which a YAML parser would skip as comments."""
_EXPRESSION: Final = re.compile(r"\$?\{\{.{0,300}?\}\}|\$\{[^{}\n]{0,300}\}|#\{.{0,300}?\}#|<%=.{0,300}?%>")
_API_VERSION: Final = re.compile(
    rf"""(?:^[^\w#\n]{{0,4}}|")apiVersion\W{{1,8}}(?:{"|".join(map(re.escape, GROUPS))})/""", re.MULTILINE
)
"""Matches an operator's ``apiVersion``, even if the punctuation around it is damaged."""
_MASK: Final = "$unrendered"


@dataclass(slots=True)
class OperatorManifests:
    """The Kubernetes operators' clusters that were found in some files.

    Attributes:
        errors: The syntax errors and exceeded limits in the operators' documents that are not templates.
        files: The files with an operator's resource or one of ``errors``, except those with an unread template.
        templates: The files with an unread template.
    """

    clusters: list[OperatedCluster] = field(default_factory=list)
    errors: list[ConfigError] = field(default_factory=list)
    files: set[str] = field(default_factory=set)
    templates: set[str] = field(default_factory=set)

    def named(self, name: str) -> list[OperatedCluster]:
        """Return the cluster with this unique name, or else all clusters whose resource has this name."""
        exact = [cluster for cluster in self.clusters if cluster.name == name]
        return exact or [cluster for cluster in self.clusters if cluster.values.resource.name == name]


def find_manifests(listing: FileListing, taken_names: Collection[str] = ()) -> OperatorManifests:
    """Return the clusters that Kubernetes operators' manifests define in the user's files.

    If the user named a file directly, a kustomization file in the same directory is read too.
    """
    named = [Path(file.path) for file in listing.loose if not file.root]
    boundaries = {file.path: file.boundary for file in listing.loose if may_be_manifest(file)}
    boundaries |= {str(file.with_name(name)): "" for file in named for name in KUSTOMIZATION_NAMES}
    sources, too_large = [], []
    for path, boundary in boundaries.items():
        try:
            source = read_manifest(path, boundary)
        except ConfigError as error:
            too_large.append(error)
            continue
        if source and (
            path.endswith(KUSTOMIZATION_NAMES)
            or any(word in source.text for word in (*_WORDS, *DEPLOYER_WORDS))
        ):
            sources.append(source)
    found = manifests_in(sources, taken_names, is_alone=len(named) == len(listing.loose))
    found.errors += too_large
    found.files.update(error.file or "" for error in too_large)
    return found


def manifests_in(
    sources: Sequence[Source], taken_names: Collection[str] = (), *, is_alone: bool = True
) -> OperatorManifests:
    """Return the clusters that the Kubernetes operators' manifests in ``sources`` define.

    Args:
        taken_names: The names of the other clusters in the user's files.
        is_alone: Whether the user passed individual files and no directory. Related resources may then be in files
            that were not read.
    """
    found, unread = OperatorManifests(), list[ManifestDocument]()
    resources = [resource for source in sources for resource in _resources(source, found.errors, unread)]
    found.files = {resource.file for resource in resources} | {error.file or "" for error in found.errors}
    found.templates = {document.file for document in unread}
    found.files -= found.templates
    if not any((resource.group, resource.kind) in CLUSTER_TYPES for resource in resources):
        return found
    values = _with_overlays(resources, OverlayGraph(sources))
    texts, unread_text = {source.file: source for source in sources}, "".join(part.text for part in unread)
    index = ResourceIndex(values)
    for own in values:
        if cluster_type := CLUSTER_TYPES.get((own.resource.group, own.resource.kind)):
            found.clusters.append(cluster_type(own, index, texts, unread_text, is_alone))
    archiving_to: dict[tuple[str, ...], list[OperatedCluster]] = defaultdict(list)
    for cluster, name in zip(found.clusters, _names(found.clusters, taken_names), strict=True):
        cluster.name = name
        cluster.archiving_to = archiving_to
        for place in {archive.place for archive in cluster.archives}:
            archiving_to[place].append(cluster)
    found.clusters.sort(key=lambda cluster: cluster.name)
    return found


def _resources(
    source: Source, errors: list[ConfigError], unread: list[ManifestDocument]
) -> Iterator[ManifestResource]:
    """Yield a file's operator resources. Append syntax errors to ``errors``, and templates to ``unread``."""
    for document in documents_in(source):
        if not any(word in document.text for word in _WORDS):
            continue
        if _is_chart_template(document):
            unread.append(document)
            continue
        try:
            yield from _reviewed(document)
        except ConfigError as error:
            if may_be_template(document.text) and not isinstance(error, YamlLimitError):
                unread.append(document)
            elif _API_VERSION.search(document.text):
                errors.append(error)


def _reviewed(document: ManifestDocument) -> list[ManifestResource]:
    """Return the resources of a document that the review reads. Raises ConfigError."""
    # A no-break space can leave valid YAML in which a key has another name, or is in another section.
    resources = _parsed(document)
    if _API_VERSION.search(document.text) and (line := line_with_no_break_space(document.text)):
        raise ConfigError(NO_BREAK_SPACE, file=document.file, line=document.line + line - 1)
    for resource in resources:
        letters = re.sub(r"\W", "", unicodedata.normalize("NFKC", resource.kind)).lower()
        for group, kind in CLUSTER_TYPES:
            if group == resource.group and kind.lower() == letters and kind != resource.kind:
                raise ConfigError(
                    f"the kind must be spelt {kind}", file=document.file, line=resource.line_of("kind")
                )
    return list(filter(is_reviewed, resources))


def _is_chart_template(document: ManifestDocument) -> bool:
    if "{{" not in document.text:
        return False
    directories = (parent for parent in Path(document.file).absolute().parents if parent.name == "templates")
    return any(directory.with_name("Chart.yaml").exists() for directory in directories)


def _parsed(document: ManifestDocument) -> list[ManifestResource]:
    """Parse a document, masking template expressions that only fill in values. Raises ConfigError."""
    if _STATEMENT_IN_COMMENT.search(document.text):
        raise ConfigError("this is a template", file=document.file, line=document.line)
    if "#{" not in document.text:
        try:
            return resources_of(document)
        except ConfigError:
            if _STATEMENT.search(document.text):
                raise
    return resources_of(replace(document, text=_EXPRESSION.sub(_MASK, document.text)))


def _with_overlays(resources: Sequence[ManifestResource], graph: OverlayGraph) -> list[ResourceValues]:
    """Return the resources, each with the changes that Kustomize overlays may make to it.

    A patch is treated as a change to a complete resource of the same kind. It is returned as a resource of its own
    only if no such resource exists.
    """
    values = [
        ResourceValues(
            resource,
            graph.changes_of(resource),
            graph.deploying(resource.file),
            is_fragment=graph.is_patch(resource.file) or not _is_complete(resource),
            patch_files=graph.patches_for(resource.file),
            is_left_out=graph.is_left_out(resource.file),
        )
        for resource in resources
    ]
    # A partial resource with a status field is assumed to be a test's expected result, which is not deployed.
    values = [own for own in values if not (own.is_fragment and own.resource.get("status"))]
    whole = {own.resource.kind for own in values if not own.is_fragment}
    return [own for own in values if not (graph.is_patch(own.resource.file) and own.resource.kind in whole)]


def _is_complete(resource: ManifestResource) -> bool:
    cluster_type, spec = CLUSTER_TYPES.get((resource.group, resource.kind)), resource.get("spec")
    return cluster_type is None or (isinstance(spec, dict) and cluster_type.is_complete(spec))


def _names(clusters: Sequence[OperatedCluster], taken: Collection[str]) -> list[str]:
    """Return a unique name for each cluster. A repeated name is qualified by namespace, directory, file or line."""
    namesakes: dict[str, list[ManifestResource]] = defaultdict(list)
    for resource in (cluster.values.resource for cluster in clusters):
        namesakes[re.sub(r"[^\w.-]+", "-", resource.name).strip("-") or "cluster"].append(resource)
    names, used = dict[ManifestResource, str](), set(taken)
    for base, rivals in namesakes.items():
        top = os.path.commonpath([Path(rival.file).absolute().parent for rival in rivals])
        candidates = {rival: _qualifiers(rival, top) for rival in rivals}
        counts = Counter(qualifier for own in candidates.values() for qualifier in enumerate(own))
        for resource, qualifiers in candidates.items():
            for level, qualifier in enumerate(qualifiers):
                names[resource] = f"{qualifier}/{base}".lstrip("/")
                if counts[level, qualifier] == 1 and names[resource] not in used:
                    break
            used.add(names[resource])
    return [names[cluster.values.resource] for cluster in clusters]


def _qualifiers(resource: ManifestResource, top: str) -> list[str]:
    path = Path(os.path.relpath(resource.file, top))
    namespace = resource.namespace if re.fullmatch(r"[\w-]+", resource.namespace) else ""
    parts = path.parent.parts
    directories = ["/".join(some) for some in (parts[:1], parts[-1:], parts)]
    return ["", namespace, *directories, str(path.with_name(path.stem)), f"{path}:{resource.line_of()}"]
