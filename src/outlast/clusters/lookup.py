"""Labs that are up, found again: by every command that works on one.

What a cluster is (models, systems, drivers) is imported where one is attached: who only opens a lab, to run a program
there or to read its passwords, does not wait for that.
"""

from __future__ import annotations

import json
import re
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

from outlast.errors import ConfigError, HostError, UnavailableError
from outlast.files import write_atomic
from outlast.hosts import runtimes
from outlast.hosts.agent.lab import saved_lab
from outlast.hosts.base import Lab
from outlast.hosts.runtimes import OwnLab
from outlast.hosts.state import labs_folder
from outlast.moved import moved_names

if TYPE_CHECKING:
    from outlast.config import ClusterSpec
    from outlast.systems.base import Cluster

SPEC_NAME: Final = "cluster.json"
LOOK: Final = "look"
"""What may be done to any cluster."""
RESTORED_MARK: Final = "restored.json"
"""On the host of a restored server: what it is."""

_NAME: Final = re.compile(r"[a-z0-9]([a-z0-9_.-]{0,40}[a-z0-9])?")


def labs() -> tuple[str, ...]:
    """Return the names of all labs, running or not."""
    return tuple(sorted(folder.name for folder in labs_folder().iterdir() if folder.is_dir()))


def is_attached(name: str) -> bool:
    """Return whether a lab is the record of a cluster that is not ours."""
    try:
        return runtimes.adopter(saved_lab(labs_folder() / name)["runtime"]) is not None
    except HostError:
        return False


def lab_folder(name: str) -> Path:
    """Return where the lab of that name is or would be. Raises ConfigError for a name that can't be one."""
    if not _NAME.fullmatch(name):
        raise ConfigError(
            f"invalid lab name {name!r}",
            hint="use at most 42 characters: lowercase letters, digits, '-', '_' and '.'",
        )
    return labs_folder() / name


def _is_temporary(name: str) -> bool:
    """Return whether a lab ends with the drill, suite or test that made it."""
    try:
        return not saved_lab(labs_folder() / name)["released"]
    except HostError:  # just being made, or being removed
        return True


def labs_to_show() -> tuple[str, ...]:
    """Return the names of all labs, a person's own first, then those of drills and suites that run."""
    return tuple(sorted(labs(), key=_is_temporary))


def the_lab(name: str | None) -> str:
    """Return the name of an existing lab; without a name, of the only one.

    A lab that a drill or suite made for itself counts only when the person has none of their own.
    Raises ConfigError when there is none of that name, or there are several to choose from.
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
    """Return a lab that is up, without its cluster; without a name, the only one.

    act: what is to be done to a cluster that is not ours, if it is one: LOOK, or what a person can allow; "": nothing
    may be. Raises ConfigError as the_lab does, UnavailableError when the lab has ended and for what is not allowed.
    """
    name = the_lab(name)
    lab = runtimes.open_lab(lab_folder(name))
    if not lab.is_running:
        raise UnavailableError(f"lab {name} is no longer running", hint="run outlast down to clean it up")
    if (runtime := runtimes.adopter(lab.runtime)) is not None:
        runtime.require(lab, act)
    return lab


def read_document(lab: Lab) -> dict[str, Any]:
    """Return the cluster of a lab as its document (config/serialise.py), for who needs no more than names.

    Raises UnavailableError when the lab is not complete yet.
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
    """Return the cluster of a lab that is up; without a name, of the only one. act: see open_lab.

    Raises ConfigError as the_lab does, UnavailableError when the lab has ended or is not complete yet.
    """
    from outlast.config import read_stored_cluster
    from outlast.systems.registry import system

    lab = open_lab(name, act)
    try:
        spec = read_stored_cluster(lab.folder / SPEC_NAME)
    except ConfigError as error:
        raise _incomplete(lab.name) from error
    cluster: Cluster = system(spec.system).attach(lab, spec)
    return cluster


def reload(cluster: Cluster) -> Cluster:
    """Return a cluster with the nodes it has now: the same, unless an operator has changed it meanwhile."""
    from outlast.config import read_stored_cluster

    path = cluster.lab.folder / SPEC_NAME
    if not path.exists():
        return cluster
    stored = read_stored_cluster(path)
    is_dcs_only = stored.system != cluster.spec.system  # no operator changes the members of a DCS
    if is_dcs_only or stored == cluster.spec:
        return cluster
    return attach(cluster.lab.name, LOOK)


def keep_spec(cluster: Cluster) -> None:
    """Write down what a lab's cluster is now, after an operator has changed it, for every later attach."""
    write_spec(cluster.lab.folder, cluster.spec)


def write_spec(folder: Path, spec: ClusterSpec) -> None:
    """Write down what the cluster of the lab in folder is."""
    from outlast.config import to_document

    write_atomic(folder / SPEC_NAME, json.dumps(to_document(spec)))


def is_restored(lab: Lab, name: str) -> bool:
    """Return whether a host holds a server that was restored from a backup."""
    host = lab.hosts.get(name)
    return host is not None and (host.folder / RESTORED_MARK).exists()


if not TYPE_CHECKING:
    __getattr__ = moved_names(__name__)
