"""Describes Compose projects whose containers write their own configuration."""

from __future__ import annotations

import os
import re
import shlex
from collections.abc import Iterator, Sequence
from typing import Final

from outlast._internal.base.config.importers.base import Source, merged
from outlast._internal.base.errors import ConfigError
from outlast._internal.deployment.discovery.unreviewable import IsWorkable, NextStep, Unreviewable
from outlast._internal.deployment.stack.clusters import find_clusters
from outlast._internal.review.unreviewable.repository import (
    PATRONI,
    RepositoryFile,
    RepositoryFiles,
    manager_of,
)
from outlast._internal.review.unreviewable.steps import (
    REVIEW_INPUT,
    TRIALS_MAX,
    attach_step,
    print_command,
    translation_step,
)

_STARTUP_ROLES: Final = ("script", "dockerfile", "template")
_OTHER_SERVICE: Final = re.compile(
    r"etcd|consul|zookeeper|haproxy|bouncer|exporter|admin|barman|backup|backrest"
)


def find_compose(repository: RepositoryFiles, is_workable: IsWorkable | None) -> Iterator[Unreviewable]:
    """Describe up to ``TRIALS_MAX`` Compose projects that run a PostgreSQL cluster, once per suggested command."""
    projects = [file for file in repository.of("compose") if ".override." not in file.path.name]
    projects.sort(key=lambda file: file.rank)
    for project in [file for file in projects if file.mentions or file.has(r"(?i)postgres|\bpg|build:")][
        :TRIALS_MAX
    ]:
        startup = [file for file in repository.below(project.path.parent) if file.role in _STARTUP_ROLES]
        if not project.has(r"\bbuild:|entrypoint|\.sh\b"):
            startup = []
        manager = manager_of([_without_labels(project), *startup])
        if not manager and not any(file.replicates for file in (_without_labels(project), *startup)):
            continue
        is_generated = any(file.configures for file in startup)
        means = "a script or a template" if is_generated else "variables or its images"
        summary = f"a Compose project that configures {manager or 'PostgreSQL'} with {means}"
        holds_settings = is_generated or _without_labels(project).has(
            r"\b(PATRONI|SPILO|REPMGR|PGPOOL)_[A-Z]"
        )
        steps = [
            _checkout_step(project, is_workable),
            translation_step(project.path, is_workable),
            _review_step(project, manager, startup) if manager else None,
        ]
        for step in [step for step in steps if step] or [_attach_step(project)]:
            yield Unreviewable("compose", project.path, summary, step, holds_settings)


def _checkout_step(project: RepositoryFile, is_workable: IsWorkable | None) -> NextStep | None:
    """Suggest assessing the directory above a project, if the project mounts it by its path on another machine.

    Such a mount is recognised by a path below its target that leads to the project's own directory.
    """
    directory = project.path.resolve().parent
    mounts = re.findall(r"""(?m)^[ \t]*-[ \t]*["']?(/[^:\s]+):(/[^:\s"']+)""", project.text)
    absent = [source for source, target in mounts if f"{target}/{directory.name}/" in project.text]
    if not absent or os.path.lexists(absent[0]) or not is_workable:
        return None
    above = os.path.relpath(directory.parent)
    try:
        names = [cluster.name for cluster in find_clusters([above]).whole]
    except ConfigError:
        return None
    for name in names[:TRIALS_MAX]:
        if is_workable([above], cluster=name):
            purpose = f"to test the files that it mounts from {absent[0]}, which this machine lacks"
            return NextStep(purpose, shlex.join(["outlast", "assess", above, "--cluster", name]))
    return None


def _without_labels(project: RepositoryFile) -> RepositoryFile:
    """Return a Compose file without comments and names of volumes and networks, which could suggest a program."""
    text = re.sub(r"(?m)^[ \t]*#.*\n?", "", project.text)
    text = re.sub(r"(?ms)^(volumes|networks):.*?(?=^\w|\Z)", "", text)
    text = re.sub(r"""(?m)^([ \t]*-[ \t]*["']?)\w[\w.-]*(?=:/[^/])""", r"\1volume", text)
    text = re.sub(r"(?m)^([ \t]+)networks:.*(\n\1[ \t-].*)*", "", text)
    return RepositoryFile(project.path, text)


def _review_step(project: RepositoryFile, manager: str, startup: Sequence[RepositoryFile]) -> NextStep | None:
    """Suggest a command that reviews the manager's configuration file inside a running container.

    The command does not use Compose, because the files do not show how their project was started.
    Return None if there is no such file, or if its container or the path of Patroni's file is unknown.
    """
    if (
        manager == PATRONI
        and project.has(r"\bPATRONI_(NAME|SCOPE)\b")
        and not any(file.configures for file in startup)
    ):
        return None  # Patroni is configured by variables, so there is no file to review.
    name, definition = _service_of(project, manager)
    texts = [definition, *(file.text for file in startup)]
    if not name or not (command := print_command(manager, definition, texts)):
        return None
    return NextStep(
        f"to review {manager}'s file in the running CONTAINER of the service {shlex.quote(name)} (see docker ps)",
        f"docker exec CONTAINER {command} | {REVIEW_INPUT}",
    )


def _service_of(project: RepositoryFile, manager: str) -> tuple[str, str]:
    """Return the name of a service that runs a manager, and its definition as text. Both are "" if none does."""
    services = _content(_without_labels(project)).get("services") or _content(project).get("services")
    if not isinstance(services, dict):
        return "", ""
    word = manager.lower().removesuffix("-ii")
    for keys in (("image", "build", "command"), ("environment", "volumes", "entrypoint")):
        for name, service in services.items():
            if not isinstance(service, dict) or _OTHER_SERVICE.search(name) or name.startswith("-"):
                continue
            text = " ".join(str(service.get(key, "")) for key in keys)
            if word in f"{name} {text}".lower() and (word == "pgpool" or "pgpool" not in f"{name} {text}"):
                return name, str(service)
    return "", ""


def _attach_step(project: RepositoryFile) -> NextStep:
    """Suggest a command that attaches the running Compose project and assesses it.

    The project's name is the file's ``name``, else the directory's (Docker's manual, "Specify a project name").
    """
    stated = _content(project).get("name")
    name = stated if isinstance(stated, str) and "$" not in stated else project.path.resolve().parent.name
    name = re.sub(r"[^a-z0-9_-]", "", name.lower()).lstrip("_-") or "PROJECT"
    return attach_step(f"--compose {name}", "to test a copy of its settings while the project is running")


def _content(project: RepositoryFile) -> dict[str, object]:
    try:
        content = merged(dict(Source(str(project.path), project.text).yaml([]).data))
    except ConfigError:
        return {}
    return dict(content) if isinstance(content, dict) else {}
