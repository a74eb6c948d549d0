"""Copies the image catalogs that a Cluster and its Poolers refer to."""

from __future__ import annotations

from collections.abc import Sequence

from outlast._internal.assess.kubernetes.manifest import UserManifest
from outlast._internal.assess.kubernetes.resource_copy import ResourceCopy
from outlast._internal.base.config.formats.base import Path
from outlast._internal.base.errors import ConfigError
from outlast._internal.deployment.formats.manifests import ManifestResource


def copy_catalogs(
    manifest: UserManifest, cluster: ResourceCopy, poolers: Sequence[ResourceCopy]
) -> list[ResourceCopy]:
    """Return copies of the catalogs in the user's files, and point the references at them. Raises ConfigError.

    A ClusterImageCatalog becomes an ImageCatalog, because Outlast creates nothing cluster-wide. If the files lack it,
    the copy uses the test cluster's.
    """
    references: list[tuple[ResourceCopy, Path]] = [(cluster, ("spec", "imageCatalogRef"))]
    references += [(pooler, ("spec", "pgbouncer", "imageCatalogRef")) for pooler in poolers]
    copies: dict[str, ResourceCopy] = {}
    for user, path in references:
        catalog = _referenced(manifest, user, path)
        if catalog is None:
            continue
        name = catalog.name if catalog.kind == "ImageCatalog" else f"cluster-wide.{catalog.name}"
        copies[name] = ResourceCopy(catalog)
        copies[name].data |= {"kind": "ImageCatalog", "metadata": {"name": name}}
        user.get(*path).update(kind="ImageCatalog", name=name)
    return list(copies.values())


def _referenced(manifest: UserManifest, user: ResourceCopy, path: Path) -> ManifestResource | None:
    kind, name = user.get(*path, "kind"), user.get(*path, "name")
    if kind not in ("ImageCatalog", "ClusterImageCatalog"):
        return None
    catalogs = [found for found in manifest.beside_cluster(kind) if found.name == name]
    if not catalogs and kind == "ClusterImageCatalog":
        return None
    section, key = ("images", "major") if user.original.kind == "Cluster" else ("componentImages", "key")
    wanted = user.get(*path, key)
    for catalog in map(ResourceCopy, catalogs):
        if any(catalog.get(*image, key) == wanted for image in catalog.entries("spec", section)):
            return catalog.original
    raise ConfigError(
        f"the files have no {kind} {name} with an image for {key}: {wanted}",
        file=user.original.file,
        line=user.original.line_of(*path),
        hint="add the image to the catalog" if catalogs else "also pass the file that defines it",
    )
