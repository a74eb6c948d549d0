"""Copies each program's configuration files into a stored run, without secrets."""

from __future__ import annotations

import contextlib
import json
from collections.abc import Sequence
from dataclasses import replace
from functools import lru_cache
from pathlib import Path
from typing import Final

from outlast._internal.base.config.serialise import to_document
from outlast._internal.base.secrets import redacted, redacted_value, secrets_in
from outlast._internal.base.secrets.hiding import is_hidden_anywhere
from outlast._internal.lab.clusters.service_registry import service_of
from outlast._internal.lab.interfaces.base import Cluster
from outlast._internal.lab.interfaces.configuration import patterns_of
from outlast._internal.lab.interfaces.hooks import HasScriptSecrets
from outlast._internal.results.history.store import CONFIG_FOLDER, RunDocument

FILE_BYTES_MAX: Final = 1 << 20


def store_configuration(cluster: Cluster, folder: Path) -> None:
    """Copy the members' configuration files to ``config/MEMBER/`` in a run's directory, if they can be read."""
    secrets = known_secrets(cluster)
    for member in cluster.spec.members():
        if (host := cluster.lab.hosts.get(member.name)) is None:
            continue
        service = service_of(cluster, member.name)
        for path in _files(host.folder, patterns_of(service[1] if service else cluster)):
            relative = path.relative_to(host.folder)
            # If the file is more than one directory deep, keep only its name. The directories are the program's
            # private layout, and may include hidden directories and the lab's own path.
            copy = (
                folder / CONFIG_FOLDER / member.name / (relative if len(relative.parts) <= 2 else path.name)
            )
            with contextlib.suppress(OSError):
                text = redacted(path.read_text(encoding="utf-8", errors="replace"), secrets)
                (folder / CONFIG_FOLDER).mkdir(mode=0o700, exist_ok=True)
                copy.parent.mkdir(parents=True, exist_ok=True)
                copy.write_text(text, encoding="utf-8")


def _files(folder: Path, patterns: Sequence[str]) -> list[Path]:
    found: list[Path] = []
    for pattern in patterns:
        with contextlib.suppress(OSError):  # the host's disk may have failed
            found += [
                path
                for path in folder.glob(pattern)
                if path.is_file() and not path.is_symlink() and path.stat().st_size <= FILE_BYTES_MAX
            ]
    return found


def known_secrets(cluster: Cluster) -> list[str]:
    """Return a cluster's secrets.

    A secret that equals a user name is left out, because redacting the name would reveal that it is also the
    secret.
    """
    passwords = cluster.credentials.passwords
    stated = list(_stated_secrets(json.dumps(to_document(cluster.spec) | {"differences": None})))
    if isinstance(cluster, HasScriptSecrets):
        stated += filter(is_hidden_anywhere, cluster.script_secrets())
    return [secret for secret in (*passwords.values(), *stated) if secret and secret not in passwords]


@lru_cache(maxsize=4)
def _stated_secrets(cluster_json: str) -> tuple[str, ...]:
    """Return the secrets in a cluster's settings. The search is slow, and each reading of a log needs its result."""
    return tuple(secrets_in(json.loads(cluster_json)))


def without_secrets(document: RunDocument) -> RunDocument:
    """Return the run's document with the secrets in its cluster and drill redacted."""
    differences = {key: value for key, value in document.cluster.items() if key == "differences"}
    return replace(
        document, cluster=redacted_value(document.cluster) | differences, drill=redacted_value(document.drill)
    )
