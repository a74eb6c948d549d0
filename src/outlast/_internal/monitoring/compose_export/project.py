"""Exports a cluster as a Docker Compose project that starts with ``docker compose up``, without Outlast.

Every program except Grafana runs from one image, which is based on Debian. Names, addresses, published
ports and settings come from the cluster file. Passwords are generated for each project and are stored only in its
``.env``, which Compose reads automatically.

Source: Compose file reference (docs.docker.com/reference/compose-file), services and networks.
"""

from __future__ import annotations

import hashlib
import secrets
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Final, TypeGuard

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.base.errors import UnavailableError
from outlast._internal.lab.clusters.export_coverage import Coverage, not_exported
from outlast._internal.lab.clusters.exports import yaml_text
from outlast._internal.lab.interfaces.registry import SYSTEMS
from outlast._internal.monitoring.compose_export import services as monitoring
from outlast._internal.monitoring.compose_export.parts import (
    DATA,
    DCS_DATA,
    IMAGE,
    POSTGRES_MAJOR,
    Container,
    HasComposeExport,
    escaped,
    lines,
)
from outlast._internal.monitoring.services import MONITORING_KINDS

SECRET_FILE: Final = ".env"
APP_PASSWORD: Final = "APP_PASSWORD"
_HELD: Final = ("ports", "environment", "container_names", "database", "user", "version")

_DOCKERFILE: Final = """\
# One image with all the cluster's programs, from Debian packages. docker-compose.yml selects each container's program.
ARG BASE=debian:bookworm-slim
FROM $BASE
RUN apt-get update \\
 && DEBIAN_FRONTEND=noninteractive apt-get install --yes --no-install-recommends \\
    {packages} \\
 && rm -rf /var/lib/apt/lists/* /var/lib/postgresql/*
{steps}RUN install --directory --owner postgres --group postgres --mode 0700 {folders}
ENV PATH=/usr/lib/postgresql/{major}/bin:$PATH
USER postgres
"""


@dataclass(frozen=True, slots=True)
class ExportedProject:
    """An exported project.

    Attributes:
        files: The content of each file, by name.
        not_exported: Maps the key of each omitted setting to the reason why the project omits it.
    """

    files: dict[str, str]
    not_exported: dict[str, str]


def project_of(spec: ClusterSpec, folder: Path) -> ExportedProject:
    """Return the project to write to ``folder``. Raises UnavailableError for an unsupported cluster."""
    kind: object = SYSTEMS.get(spec.system)
    if not _is_exportable(kind):
        raise UnavailableError(
            f"cannot export {spec.system} as a Compose project; supported systems: {', '.join(exportable_systems())}"
        )
    if (refusal := _refusal(spec, kind.compose.service)) is not None:
        raise refusal
    watched = any(service.kind == "exporter" for service in spec.services)
    roles = {spec.user: APP_PASSWORD, **(monitoring.PASSWORDS if watched else {})}
    system = kind.compose.parts(spec, roles)
    watchers = monitoring.parts(spec, system.passwords)
    containers = {**system.containers, **watchers.containers}
    _add_environment(spec, containers)
    for name in spec.container_names.keys() & containers.keys():
        containers[name]["container_name"] = spec.container_names[name]
    dockerfile = _DOCKERFILE.format(
        packages=" ".join((f"postgresql-{POSTGRES_MAJOR}", *system.packages, *watchers.packages)),
        steps=lines(system.build_steps),
        folders=f"{DATA} {DCS_DATA}",
        major=POSTGRES_MAJOR,
    )
    # Give the image a unique name. With a shared name, one project's build would replace another's image, and a stale
    # image would still be used after its Dockerfile changed.
    identity = repr((str(folder.resolve()), spec.name, dockerfile))
    _set_image(containers, f"{IMAGE}-{hashlib.sha256(identity.encode()).hexdigest()[:12]}")
    volumes = [volume for container in containers.values() for volume in _named_volumes(container["volumes"])]
    project = {
        "services": containers,
        "networks": {"default": {"ipam": {"config": [{"subnet": str(spec.subnet)}]}}},
        "volumes": {name: {} for name in volumes},
    }
    passwords = dict.fromkeys((*system.passwords.values(), *watchers.passwords.values()))
    files = {
        "docker-compose.yml": f"# Start the cluster {spec.name} with: docker compose up --detach\n{yaml_text(project)}",
        "Dockerfile": dockerfile,
        SECRET_FILE: lines([f"{name}={secrets.token_urlsafe(18)}" for name in passwords]),
        **system.files,
        **watchers.files,
    }
    coverage = system.coverage | watchers.coverage | Coverage(_HELD, _unpublished(spec, containers))
    return ExportedProject(files, not_exported(spec, coverage))


def _add_environment(spec: ClusterSpec, containers: Mapping[str, Container]) -> None:
    for node in spec.nodes:
        own = containers[node.name].setdefault("environment", {})
        assert isinstance(own, dict)
        if clashes := sorted(own.keys() & spec.environment.keys()):
            raise UnavailableError(
                f"environment.{clashes[0]} cannot be exported: the project sets that variable itself",
                hint="remove it from environment; put passwords in the project's .env file",
            )
        own |= {name: escaped(value) for name, value in spec.environment.items()}


def _set_image(containers: Mapping[str, Container], image: str) -> None:
    """Set the image name in the containers that use the project's own image.

    The first of those containers builds the image, and the others depend on that container.
    """
    builder, *others = (name for name, container in containers.items() if container["image"] == IMAGE)
    containers[builder] |= {"image": image, "build": "."}
    for name in others:
        containers[name] |= {"image": image, "depends_on": [builder]}


def _unpublished(spec: ClusterSpec, containers: Mapping[str, Container]) -> dict[str, str]:
    mappings = str([container.get("ports") for container in containers.values()])
    return {
        f"ports.{name}": "the project does not publish this port"
        for name, port in spec.ports.items()
        if port and f"127.0.0.1:{port}:" not in mappings
    }


def exportable_systems() -> list[str]:
    """Return the names of the systems that can be written as a project, sorted."""
    return sorted(name for name, kind in SYSTEMS.items() if _is_exportable(kind))


def _is_exportable(kind: object) -> TypeGuard[HasComposeExport]:
    """Return whether a system can be exported. A subclass disables an inherited export with ``compose = None``."""
    return getattr(kind, "compose", None) is not None


def kept_passwords(old: str, new: str) -> str:
    """Merge two ``.env`` texts: keep the existing passwords, and add the new ones that are missing."""
    names = {line.partition("=")[0] for line in old.splitlines()}
    added = [line for line in new.splitlines() if line.partition("=")[0] not in names]
    if old and not old.endswith("\n"):  # some editors omit the final newline
        old += "\n"
    return old + lines(added)


def _named_volumes(mounts: object) -> list[str]:
    assert isinstance(mounts, list)
    return [
        name for name, _, _ in (str(mount).partition(":") for mount in mounts) if not name.startswith(".")
    ]


def _refusal(spec: ClusterSpec, own: str | None) -> UnavailableError | None:
    """Return an error if the cluster cannot be exported, otherwise None.

    Args:
        own: The kind of service, such as a proxy, that is exported together with this system's nodes, or None.
    """
    others = [service for service in spec.services if service.kind not in (own, *MONITORING_KINDS)]
    if others:
        has = f"{own} and monitoring" if own else "monitoring"
        return UnavailableError(
            f"cannot export the {others[0].kind} service ({others[0].name}): a Compose project for {spec.system} "
            f"supports only {has}"
        )
    if spec.links:
        return UnavailableError(
            "links between zones cannot be exported to a Compose project", hint="pass --set links={}"
        )
    if spec.standby_cluster:
        return UnavailableError(
            "a standby cluster cannot be exported", hint="export each site as a separate cluster"
        )
    if spec.bin:
        return UnavailableError(
            "local builds cannot be exported to a Compose project", hint="pass --set bin={}"
        )
    if spec.version not in (None, POSTGRES_MAJOR):
        return UnavailableError(
            f"cannot export PostgreSQL {spec.version}: the project's image uses PostgreSQL {POSTGRES_MAJOR} from "
            "Debian 12",
            hint=f"pass --set version={POSTGRES_MAJOR}",
        )
    for name in ("watchdog", "disks", "clocks", "backup", "tls"):
        if getattr(spec, name):
            return UnavailableError(
                f"{name}=on cannot be exported to a Compose project", hint=f"pass --set {name}=off"
            )
    return None
