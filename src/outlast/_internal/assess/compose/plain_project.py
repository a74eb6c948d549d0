"""Finds what the user's choice of files and profiles changes or leaves out of a Compose project."""

from __future__ import annotations

import os
import re
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Final

from outlast._internal.assess.compose.isolation_keys import ComposeModel
from outlast._internal.assess.compose.project_commands import NoProjectError, profiles_of, resolve
from outlast._internal.base.errors import ConfigError
from outlast._internal.base.lab_differences import LabDifference
from outlast._internal.deployment.compose.invocation import ComposeInvocation
from outlast._internal.deployment.stack.patches import relative_name

_KEYS_MAX: Final = 6
_DATABASE_PORTS: Final = frozenset({"5432", "6432"})
_CLUSTER_PROGRAM: Final = re.compile(
    r"postgres(?!t)|patroni|spilo|repmgr|witness|standby|replica|etcd|consul|zookeeper"
    r"|haproxy|keepalived|vip-manager|pgpool|bouncer|pooler|pgcat|pgdog|odyssey"
)


def difference_from_plain(invocation: ComposeInvocation) -> LabDifference | None:
    """Return how the project differs when Compose chooses the files itself, or None if it does not.

    Compose is asked both in the first file's directory and in the user's, as either may have a ``.env``.
    """
    first = invocation.files[0]
    for directory in _plain_directories(invocation):
        if outcome := _plain_outcome(replace(invocation, directory=directory)):
            return LabDifference(
                file=relative_name(str(first)),
                yours=f"a plain docker compose config in {directory} {outcome}",
                lab="the copy has only the files that you passed. Pass each override file and each file in "
                "COMPOSE_FILE with --compose, and name a .env that is not beside the first file in COMPOSE_ENV_FILES; "
                "if you deploy with exactly the files that you passed, export them as COMPOSE_FILE",
            )
    if "COMPOSE_FILE" not in os.environ and (name := _including_project(invocation)):
        return LabDifference(
            file=relative_name(str(first)),
            yours=f"the project {name}, in a parent directory, has services of this file",
            lab="the copy has only the files that you passed. Pass that project's file instead; "
            "if you deploy with exactly the files that you passed, export them as COMPOSE_FILE",
        )
    return None


def equals_plain(invocation: ComposeInvocation, resolved: ComposeModel) -> bool:
    """Return whether Compose finds the project `resolved`, and no other, when it chooses the files itself."""
    found = []
    for directory in _plain_directories(invocation):
        try:
            plain, _unset = resolve(replace(invocation, directory=directory, files=()))
        except NoProjectError:
            continue
        except ConfigError:
            return False
        found.append(plain)
    return bool(found) and all(plain == resolved for plain in found)


def _plain_directories(invocation: ComposeInvocation) -> list[Path]:
    beside_first = invocation.files[0].parent
    # An exported COMPOSE_FILE is relative to the user's directory.
    if beside_first == invocation.directory or "COMPOSE_FILE" in os.environ:
        return [invocation.directory]
    return [beside_first, invocation.directory]


def _including_project(invocation: ComposeInvocation) -> str:
    """Return the name of another project above the first file that may include it, or "".

    Only the names of the services are compared, because the including project can override any of their keys.
    """
    above = Path(os.path.normpath(invocation.files[0])).parent.parent
    try:
        outer, _unset = resolve(replace(invocation, directory=above, files=()))
        chosen, _unset = resolve(invocation)
    except ConfigError:
        return ""
    is_included = chosen["services"].keys() <= outer["services"].keys()
    return str(outer["name"]) if is_included and outer != chosen else ""


def _plain_outcome(invocation: ComposeInvocation) -> str:
    """Return a phrase that names the keys that differ, or "". It has no values, as they may be secrets."""
    try:
        plain, _unset = resolve(replace(invocation, files=()))
        chosen, _unset = resolve(invocation)
    except NoProjectError:
        return ""
    except ConfigError:
        return "fails, so it cannot be compared"
    if plain["services"].keys().isdisjoint(chosen["services"]):
        return ""  # another project, such as one in a parent directory
    keys = list(_differing_keys(plain, chosen, levels=3))
    if len(keys) > _KEYS_MAX:
        keys[_KEYS_MAX:] = [f"and {len(keys) - _KEYS_MAX} more"]
    return f"differs in {', '.join(keys)}" if keys else ""


def _differing_keys(left: ComposeModel, right: ComposeModel, levels: int) -> Iterator[str]:
    for key in sorted(left.keys() | right.keys()):
        ours, theirs = left.get(key), right.get(key)
        if ours == theirs:
            continue
        if levels > 1 and isinstance(ours, dict) and isinstance(theirs, dict):
            yield from (f"{key}.{inner}" for inner in _differing_keys(ours, theirs, levels - 1))
        else:
            yield key


def inactive_services(invocation: ComposeInvocation, active: ComposeModel) -> Iterator[LabDifference]:
    """Yield each service of an inactive profile. One that looks like a part of the cluster is decisive."""
    if not (profiles := profiles_of(invocation)):
        return
    file = relative_name(str(invocation.files[0]))
    lab = "the copy leaves it out, unless COMPOSE_PROFILES names the profile"
    try:
        # Profiles may be alternatives, whose services have the same container name.
        everything, _unset = resolve(replace(invocation, profiles=profiles), "--no-consistency")
    except ConfigError:
        yours = f"a service that Compose cannot read, in one of the profiles {', '.join(profiles)}"
        yield LabDifference(file=file, yours=yours, lab=lab)
        return
    for name, service in everything["services"].items():
        if name in active["services"]:
            continue
        label = f"{name} {service.get('image', '')}"
        is_named_so = bool(_CLUSTER_PROGRAM.search(label)) and "exporter" not in label
        has_sibling = _without_number(name) in map(_without_number, active["services"])
        yield LabDifference(
            file=file,
            yours=f"the service {name}, of the inactive profile {' or '.join(service['profiles'])}",
            lab=lab,
            decisive=is_named_so or has_sibling or publishes_database_port(service),
        )


def publishes_database_port(service: ComposeModel) -> bool:
    """Return whether a service publishes the usual port of PostgreSQL or of a pooler."""
    ports = {str(port.get(end)) for port in service.get("ports", ()) for end in ("target", "published")}
    return bool(ports & _DATABASE_PORTS)


def _without_number(name: str) -> str:
    return name.rstrip("0123456789")
