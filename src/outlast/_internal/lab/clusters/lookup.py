"""Finds running labs, for every command that works on an existing lab.

The cluster code (models, systems and drivers) is imported only inside the functions that need it. A command
that only opens a lab, to run a program in it or to read its passwords, therefore starts faster.
"""

from __future__ import annotations

import json
import re
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

from outlast._internal.base.errors import ConfigError, HostError, UnavailableError
from outlast._internal.base.files import atomic_path
from outlast._internal.base.private_files import write_private
from outlast._internal.lab.hosts import runtimes
from outlast._internal.lab.hosts.agent.lab import saved_lab
from outlast._internal.lab.hosts.base import Lab
from outlast._internal.lab.hosts.runtimes import OwnLab
from outlast._internal.lab.hosts.state import labs_folder

if TYPE_CHECKING:
    from outlast._internal.base.config import ClusterSpec
    from outlast._internal.lab.interfaces.base import Cluster

SPEC_NAME: Final = "cluster.json"
LOOK: Final = "look"
"""The value of ``open_lab``'s ``act`` argument that requests read-only access, which every cluster allows."""
RESTORED_MARK: Final = "restored.json"
"""The name of a file in a host's directory that describes a server restored from a backup on that host."""

_NAME: Final = re.compile(r"[a-z0-9]([a-z0-9_.-]{0,40}[a-z0-9])?")


def labs() -> tuple[str, ...]:
    """Return the names of all labs, running or not."""
    return tuple(sorted(folder.name for folder in labs_folder().iterdir() if folder.is_dir()))


def is_attached(name: str) -> bool:
    """Return whether a lab represents an attached cluster, which is one that Outlast did not create."""
    try:
        return runtimes.adopter(saved_lab(labs_folder() / name)["runtime"]) is not None
    except HostError:
        return False


def lab_folder(name: str) -> Path:
    """Return the directory for a lab name, whether or not it exists. Raises ConfigError if the name is invalid."""
    if not _NAME.fullmatch(name):
        raise ConfigError(
            f"invalid lab name {name!r}",
            hint="use at most 42 characters: lowercase letters, digits, '-', '_' and '.'",
        )
    return labs_folder() / name


def _is_temporary(name: str) -> bool:
    """Return whether a lab ends together with the drill, suite or test that created it."""
    try:
        return not saved_lab(labs_folder() / name)["released"]
    except HostError:  # the lab is being created or removed
        return True


def labs_to_show() -> tuple[str, ...]:
    """Return the names of all labs: permanent labs first, then the temporary labs of running drills and suites."""
    return tuple(sorted(labs(), key=_is_temporary))


def the_lab(name: str | None) -> str:
    """Return ``name`` if that lab exists. If ``name`` is None, return the name of the only lab.

    A temporary lab of a drill or a suite is considered only if the user has no lab of their own.

    Raises:
        ConfigError: The lab does not exist, or no name was given and there is not exactly one lab.
    """
    there = labs()
    if name is not None:
        if name not in there:
            raise ConfigError(
                f"lab {name} does not exist",
                hint=f"running labs: {', '.join(there) or 'none; start one with outlast up'}",
            )
        return name
    there = tuple(lab for lab in there if not _is_temporary(lab)) or there
    if len(there) != 1:
        what = f"several labs are running: {', '.join(there)}" if there else "no lab is running"
        raise ConfigError(
            what, hint="choose one with --lab" if there else "start one with outlast up patroni"
        )
    return there[0]


def open_lab(name: str | None, act: str = "") -> OwnLab:
    """Return a running lab without loading its cluster. If ``name`` is None, return the only lab.

    Args:
        act: The intended action, which is checked only for an attached cluster. It is ``LOOK`` (read-only access)
            or an action that the user can permit. With "", an attached cluster is always rejected.

    Raises:
        ConfigError: See ``the_lab``.
        UnavailableError: The lab is no longer running, or the action is not allowed.
    """
    name = the_lab(name)
    lab = runtimes.open_lab(lab_folder(name))
    if not lab.is_running:
        raise UnavailableError(f"lab {name} is no longer running", hint="run outlast down to clean it up")
    if (runtime := runtimes.adopter(lab.runtime)) is not None:
        runtime.require(lab, act)
    return lab


def read_document(lab: Lab) -> dict[str, Any]:
    """Return a lab's stored cluster spec as unvalidated JSON, for callers that need only values such as node names.

    Raises:
        UnavailableError: The lab has not finished starting.
    """
    try:
        document: dict[str, Any] = json.loads((lab.folder / SPEC_NAME).read_bytes())
    except (OSError, ValueError) as error:
        raise _incomplete(lab.name) from error
    return document


def _incomplete(name: str) -> UnavailableError:
    return UnavailableError(
        f"lab {name} has not finished starting",
        hint=f"wait for outlast up to finish; if it was interrupted, run outlast down --lab {name}",
    )


def attach(name: str | None, act: str = "") -> Cluster:
    """Return the cluster of a running lab. If ``name`` is None, use the only lab.

    Args:
        act: See ``open_lab``.

    Raises:
        ConfigError: See ``the_lab``.
        UnavailableError: The lab is no longer running or has not finished starting, or the action is not
            allowed.
    """
    from outlast._internal.base.config import read_stored_cluster
    from outlast._internal.lab.interfaces.registry import system

    lab = open_lab(name, act)
    try:
        spec = read_stored_cluster(lab.folder / SPEC_NAME)
    except ConfigError as error:
        raise _incomplete(lab.name) from error
    cluster: Cluster = system(spec.system).attach(lab, spec)
    return cluster


def reload(cluster: Cluster) -> Cluster:
    """Return the cluster reloaded from its stored spec, or the same object if that spec has not changed."""
    from outlast._internal.base.config import read_stored_cluster

    path = cluster.lab.folder / SPEC_NAME
    if not path.exists():
        return cluster
    stored = read_stored_cluster(path)
    # If the systems differ, `cluster` is not the whole cluster but only its DCS (such as etcd). A DCS needs no
    # reload, because its members never change.
    is_dcs_only = stored.system != cluster.spec.system
    if is_dcs_only or stored == cluster.spec:
        return cluster
    return attach(cluster.lab.name, LOOK)


def keep_spec(cluster: Cluster) -> None:
    """Store the cluster's current spec after an operator has changed it, so that later ``attach`` calls see it."""
    write_spec(cluster.lab.folder, cluster.spec)


def write_spec(folder: Path, spec: ClusterSpec) -> None:
    """Store a spec in the directory of its lab."""
    from outlast._internal.base.config import to_document

    with atomic_path(folder / SPEC_NAME) as new:
        write_private(new, json.dumps(to_document(spec)))


def is_restored(lab: Lab, name: str) -> bool:
    """Return whether a host holds a server that was restored from a backup."""
    host = lab.hosts.get(name)
    return host is not None and (host.folder / RESTORED_MARK).exists()
