"""Updates the file of an attached cluster when the cluster is discovered again.

The user's edits and comments are preserved. A file is changed only if it describes the same cluster.
"""

from __future__ import annotations

import io
import shutil
from collections.abc import Collection, Mapping, MutableMapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, Final

from psycopg.conninfo import conninfo_to_dict, make_conninfo
from ruamel.yaml import YAML
from ruamel.yaml.error import YAMLError

from outlast._internal.base.config.serialise import to_document
from outlast._internal.base.errors import ConfigError
from outlast._internal.base.files import atomic_path
from outlast._internal.base.private_files import write_private
from outlast._internal.lab.clusters import lookup
from outlast._internal.places.attached.attachment import amended, read_file, unrecorded, without_empty
from outlast._internal.places.attached.managers import NO_MANAGER, UNKNOWN_OUTAGE_S
from outlast._internal.places.attached.spec import AttachedNode, AttachedSpec
from outlast._internal.places.attached.spec import attached as attached_spec

_ELSEWHERE: Final = "write to another file with --out, or delete this file"
_LINE_CHARS: Final = 4096


@dataclass(frozen=True, slots=True)
class StatedOptions:
    """The options given on the command line, which override the file. ``sources`` is as given to ``discover``."""

    sources: Sequence[str] = ()
    name: bool = False
    ssh: bool = False

    def states(self, parameter: str, value: str) -> bool:
        """Return whether a command-line connection string sets ``parameter`` to ``value``, or names a service."""
        dsns = [
            conninfo_to_dict(source)
            for source in self.sources
            if "://" not in source or source.startswith("postgres")
        ]
        return any(dsn.get(parameter) == value or "service" in dsn for dsn in dsns)


async def update_file(
    path: Path, found: AttachedSpec, stated: StatedOptions
) -> tuple[AttachedSpec, list[str]]:
    """Merge a discovered cluster into its existing file. Return the cluster to attach, and notes for the user.

    Discovering a cluster again never grants new permissions. An ``allow`` entry in the file is part of the result
    only if the currently attached cluster already has that permission.

    Raises ConfigError, and leaves the file unchanged, if the file does not describe the same cluster.
    """
    old = _read(path)
    lab = _lab(old.name)
    _require_same(path, old, found, lab)
    notes: list[str] = []
    # Discovery on a platform such as Kubernetes has already merged the user's edits into ``found``.
    if found.platform:
        merged = amended(found, system_id=found.system_id or old.system_id, **_outage(old, found, notes))
        if gone := {node.name for node in old.nodes} - {node.name for node in found.nodes}:
            notes.append(f"removed nodes that no longer exist from the file: {', '.join(sorted(gone))}")
    else:
        merged = amended(old, **_changes(old, found, stated, notes))
        if found.hosts:
            merged = await _with_hosts(merged, found, stated)
        merged = amended(merged, nodes=await _nodes(merged, found, stated, notes))
    _rewrite(path, old, merged)
    is_attached = lab is not None and lab.name == merged.name and lab.system_id == merged.system_id
    granted = lab.allow if lab is not None and is_attached else ()
    if withheld := [grant for grant in merged.allow if grant not in granted]:
        notes.append(f"the file also allows {', '.join(withheld)}; to apply that, run outlast attach {path}")
    return replace(merged, allow=tuple(grant for grant in merged.allow if grant in granted)), notes


def earlier_file(path: Path) -> AttachedSpec | None:
    """Read a file that is about to be updated, or return None if it does not exist. Raises ConfigError."""
    return _read(path) if path.exists() else None


def _read(path: Path) -> AttachedSpec:
    try:
        return read_file(path)
    except ConfigError as error:
        raise ConfigError(
            f"the file exists but is not a valid attach file, so it was not changed: {error.message}",
            file=str(path),
            key=error.key,
            hint=_ELSEWHERE,
        ) from error


def _lab(name: str) -> AttachedSpec | None:
    is_attached = name in lookup.labs() and lookup.is_attached(name)
    return attached_spec(lookup.open_lab(name, lookup.LOOK)) if is_attached else None


def _places(attached: AttachedSpec) -> set[tuple[str, int]]:
    return {(node.host, node.port) for node in attached.nodes}


def _require_same(path: Path, old: AttachedSpec, found: AttachedSpec, lab: AttachedSpec | None) -> None:
    """Raise ConfigError unless the file describes the discovered cluster.

    The system identifier and the manager's cluster name (scope) must match, where both sides know them. A clone has
    the same identifiers, so the file and the discovered cluster must also share a node address. That is not required
    on a platform such as Kubernetes.
    """
    known = old.system_id or (lab.system_id if lab and _places(lab) & _places(old) else "")
    if known and found.system_id and known != found.system_id:
        reason = f"its system_id is {known}, not {found.system_id}"
    elif old.scope and found.scope and old.scope != found.scope:
        reason = f"its scope is {old.scope}, not {found.scope}"
    elif old.platform and old.platform != found.platform:
        reason = f"it runs in {old.platform}"
    elif _places(old) & _places(found) or old.platform or (found.platform and known == found.system_id != ""):
        return
    else:
        reason = (
            "none of its node addresses match; if the servers have moved, update the addresses in the file"
        )
    raise ConfigError(f"the file describes a different cluster: {reason}", file=str(path), hint=_ELSEWHERE)


def _changes(
    old: AttachedSpec, found: AttachedSpec, stated: StatedOptions, notes: list[str]
) -> dict[str, Any]:
    changes: dict[str, Any] = {
        "sync": found.sync,
        "system_id": found.system_id or old.system_id,
        "compose": found.compose or old.compose,
        "clients": old.clients or found.clients,
        "connection": {
            # A new address may come from a manager and not from the user. If there is a new address, add the
            # connection options that discovery chose. Those options forbid sending a cleartext password.
            **(found.connection if found.compose or _places(found) - _places(old) else {}),
            **old.connection,
            **{key: value for key, value in found.connection.items() if stated.states(key, value)},
        },
    }
    if stated.name:
        changes["name"] = found.name
    if stated.ssh:
        changes["sudo"] = found.sudo
    for key, parameter in (("user", "user"), ("database", "dbname")):
        if stated.states(parameter, getattr(found, key)):
            changes[key] = getattr(found, key)
    if found.manager != NO_MANAGER:
        changes |= {"manager": found.manager, "monitor": found.monitor, "nodes": _with_apis(old, found)}
        changes |= {"scope": found.scope or old.scope, **found.tls.keys_given()}
        changes |= _outage(old, found, notes)
    return changes


async def _with_hosts(old: AttachedSpec, found: AttachedSpec, stated: StatedOptions) -> AttachedSpec:
    """Merge in what was discovered over SSH. Most values in the file are kept, but a host's ``via`` is replaced."""
    hosts = {host.name: host for host in old.hosts}
    for new in found.hosts:
        host = hosts.get(new.name, new).with_observed(new.shared)
        hosts[new.name] = replace(
            host,
            via=new.via,
            address=host.address or new.address,
            units={**new.units, **host.units},
            virtual_addresses=tuple(dict.fromkeys((*host.virtual_addresses, *new.virtual_addresses))),
        )
    route = conninfo_to_dict(found.clients)
    login = {key: str(route[key]) for key in ("user", "dbname") if stated.states(key, str(route[key]))}
    merged = amended(
        old,
        hosts=tuple(hosts.values()),
        clients=make_conninfo(old.clients, **login),
        database=found.database if login else old.database,
        borrows_password=found.borrows_password or (old.borrows_password and old.user != found.user),
        dcs=tuple(dict.fromkeys((*old.dcs, *found.dcs))),
        start=old.start or found.start,
        ssh_options=_ssh_options(old.ssh_options, found.ssh_options),
    )
    if any(sighting.survey for sighting in await unrecorded(merged).look()):
        return merged
    return amended(merged, user=found.user, database=found.database, borrows_password=found.borrows_password)


def _ssh_options(old: tuple[str, ...], found: tuple[str, ...]) -> tuple[str, ...]:
    """Merge the SSH options. A newly given ``-F`` configuration file replaces the one in the cluster file."""
    if "-F" in old:
        at = old.index("-F")
        return (*old[:at], *found[found.index("-F") :], *old[at + 2 :]) if "-F" in found else old
    return (*old, *(option for option in found if option not in old))


def _outage(old: AttachedSpec, found: AttachedSpec, notes: list[str]) -> dict[str, float]:
    if old.outage_s == UNKNOWN_OUTAGE_S:
        return {"outage_s": found.outage_s}
    if found.outage_s not in (old.outage_s, UNKNOWN_OUTAGE_S):
        notes.append(
            f"kept outage_s at {old.outage_s:g}, although the cluster manager's timeouts suggest {found.outage_s:g}"
        )
    return {"outage_s": old.outage_s}


def _with_apis(old: AttachedSpec, found: AttachedSpec) -> tuple[AttachedNode, ...]:
    """Return the file's nodes with missing API URLs filled in from discovery, followed by the new nodes.

    A spec whose manager is reached through an API is not valid without such a URL.
    """
    pairs = [(node, _counterpart(node, found.nodes, old.nodes)) for node in old.nodes]
    matched = [new for _, new in pairs if new]
    names = {node.name for node in old.nodes}
    return (
        *(replace(node, api=node.api or new.api) if new else node for node, new in pairs),
        *(node for node in found.nodes if node not in matched and node.name not in names),
    )


def _counterpart(
    node: AttachedNode, found: Collection[AttachedNode], old: Collection[AttachedNode]
) -> AttachedNode | None:
    """Return the discovered server that corresponds to a node in the file, or None.

    The first choice is a server at the node's address. The second is a server with the node's name, unless the file
    already lists that server's address.
    """
    taken = {(node.host, node.port) for node in old}
    at_address = (
        candidate for candidate in found if (candidate.host, candidate.port) == (node.host, node.port)
    )
    named = (
        candidate
        for candidate in found
        if candidate.name == node.name and (candidate.host, candidate.port) not in taken
    )
    return next(at_address, None) or next(named, None)


async def _nodes(
    old: AttachedSpec, found: AttachedSpec, stated: StatedOptions, notes: list[str]
) -> tuple[AttachedNode, ...]:
    """Return the file's nodes, then the new ones. An address in the file is kept as long as it works."""
    seen = await unrecorded(old).look()
    answering = {server.name for server in seen if server.survey and server.survey.system_id == old.system_id}
    nodes, left = [], list(found.nodes)
    for node in old.nodes:
        new = _counterpart(node, left, old.nodes)
        if new is None:
            if node.name not in answering:
                notes.append(
                    f"{node.name} was not found, but was kept in the file; remove it if it no longer exists"
                )
            nodes.append(node)
            continue
        left.remove(new)
        place = node if node.name in answering else new
        if (place.host, place.port) != (node.host, node.port):
            notes.append(f"{node.name} has moved from {node.host}:{node.port} to {new.host}:{new.port}")
        via = new.via if stated.ssh else node.via or new.via
        nodes.append(replace(node, host=place.host, port=place.port, via=via))
    for new in left:
        is_taken = any(node.name == new.name for node in nodes)
        nodes.append(replace(new, name=f"{new.name[:56]}-{new.port}") if is_taken else new)
    return tuple(nodes)


def _rewrite(path: Path, old: AttachedSpec, new: AttachedSpec) -> None:
    """Update the keys of the cluster file that differ between ``old`` and ``new``.

    Other keys, comments and the file's mode are kept. If ``path`` is a symlink, its target is updated.
    """
    if old == new:
        return
    if path.suffix in (".json", ".toml"):
        raise ConfigError("only a YAML file can be updated", file=str(path), hint=_ELSEWHERE)
    yaml, text = YAML(), io.StringIO()
    yaml.width, yaml.preserve_quotes = _LINE_CHARS, True
    try:
        document = yaml.load(path.read_text(encoding="utf-8"))
        before, after = without_empty(to_document(old)), without_empty(to_document(new))
        written = {
            was["name"]: (node, was) for node, was in zip(document["nodes"], before.pop("nodes"), strict=True)
        }
        nodes = {now["name"]: now for now in after.pop("nodes")}
        for at, name in reversed(list(enumerate(written))):
            if name in nodes:
                _apply(*written[name], nodes.pop(name))
            else:
                del document["nodes"][at]
        document["nodes"].extend(nodes.values())
        _apply(document, before, after)
        yaml.dump(document, text)
        with atomic_path(path.resolve()) as temporary:
            write_private(temporary, text.getvalue())
            shutil.copymode(path, temporary)
    except (OSError, UnicodeError, YAMLError) as error:
        raise ConfigError(f"cannot update the file: {error}", file=str(path)) from error


def _apply(target: MutableMapping[str, Any], before: Mapping[str, Any], after: Mapping[str, Any]) -> None:
    for key in before.keys() - after.keys():
        target.pop(key, None)
    for key, value in after.items():
        if all(isinstance(item, dict) for item in (target.get(key), before.get(key), value)):
            _apply(target[key], before[key], value)
        elif key == "hosts" and key in before:  # new hosts come last, and none is removed
            for written, was, now in zip(target[key], before[key], value, strict=False):
                _apply(written, was, now)
            target[key].extend(value[len(before[key]) :])
        elif before.get(key) != value:
            target[key] = value
