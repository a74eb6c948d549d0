"""Reads the configuration that an attached cluster is running, without changing anything on the cluster."""

from __future__ import annotations

import hashlib
import json
import re
from collections.abc import Mapping
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import Final

from psycopg.conninfo import conninfo_to_dict, make_conninfo

from outlast._internal.assess.attached.place import PlaceRequest
from outlast._internal.assess.sources.subject import read_subject
from outlast._internal.base.config import ClusterSpec, to_document
from outlast._internal.base.errors import ConfigError
from outlast._internal.deployment.collect.output import collect_hosts
from outlast._internal.deployment.facts.model import FACTS_FILE
from outlast._internal.deployment.hosts import VERSIONS_FILE
from outlast._internal.deployment.stack.patches import relative_name
from outlast._internal.lab.interfaces.registry import system
from outlast._internal.places.as_written.production.client_path import entry_addresses
from outlast._internal.places.as_written.production.entry import virtual_addresses
from outlast._internal.places.as_written.reading.reader import describe, stack_of
from outlast._internal.places.as_written.remedies.fixes import changes_of
from outlast._internal.places.as_written.section import SYSTEM, facts_of
from outlast._internal.places.attached.spec import AttachedSpec
from outlast._internal.places.attached.ssh.discovery import refresh_shared
from outlast._internal.results.history.assessment import ConfigChange
from outlast._internal.results.history.review import ReviewItem
from outlast._internal.review.files.observed import COLLECT_AGAIN
from outlast._internal.translate.assessed_cluster import AssessedCluster

_HOSTS: Final = "hosts"
_CHANGES_BY_ITSELF: Final = re.compile(
    r"(?m)^[ \t]*(#|primary_conninfo|primary_slot_name|recovery_target\w*).*|pw[0-9a-f]{30}|\b(md5)?[0-9a-f]{32}\b"
    r"|(?<=Basic )\S+"
)
"""Matches text that changes although the configuration does not.

That is comments, the settings that a failover rewrites, and the random stand-ins for passwords.
"""
_WRITTEN_BY_PATRONI: Final = "overwritten by Patroni"
"""A phrase in the header of the PostgreSQL configuration files that Patroni generates."""


@dataclass(frozen=True, slots=True)
class RunningDeployment:
    """The deployment that an attached cluster is running.

    Attributes:
        names: Maps the name of each host in ``subject`` to that host's name in the attached cluster's file.
        digest: A hash that changes with the configuration, but not with the roles of the nodes.
        unread: Why the hosts' files were not read, or "".
        has_pooler: In Kubernetes, whether the clients' Service leads to a pooler.
        review: The review of a Kubernetes operator's resources, or None if there is none.
        may_overwrite_leader_key: If the hosts' files were not read, whether the manager's API leaves it possible that
            a former primary takes the leader key back.
    """

    subject: AssessedCluster
    names: Mapping[str, str]
    digest: str
    unread: str = ""
    has_pooler: bool = False
    review: tuple[ReviewItem, ...] | None = None
    may_overwrite_leader_key: bool = False


async def read_deployment(attached: AttachedSpec, request: PlaceRequest) -> RunningDeployment:
    """Read the deployment from the hosts' files. Fall back to the settings that the servers report.

    This also updates the lab's record of the services that the hosts share with other clusters.

    Raises:
        HostError: A host cannot be reached.
        ClusterError, ConfigError: The servers' settings cannot be read either.
    """
    if not attached.hosts or not all(host.via for host in attached.hosts):
        return await _translated(attached, "it was not attached with ssh://HOST,HOST")
    request.progress(f"reading {', '.join(host.name for host in attached.hosts)}")
    directory = request.store / _HOSTS
    accesses = [attached.machine_access(host.name) for host in attached.hosts]
    collected, _notes = await collect_hosts(accesses, directory)
    await refresh_shared(attached, collected, directory)
    try:
        spec = _as_deployed(directory, attached, request)
    except ConfigError as error:
        return await _translated(attached, by_host(error.message, request.store))
    by_via = {str(host.via): host.name for host in attached.hosts}
    names = {host.name: by_via[str(host.live.access.via)] for host in collected}
    changes = partial(_changes_on_hosts, spec, request.store)
    subject = AssessedCluster(spec, _entry_warnings(attached, spec), (attached.name,), changes)
    return RunningDeployment(subject, names, _digest_of_files(directory))


def _as_deployed(directory: Path, attached: AttachedSpec, request: PlaceRequest) -> ClusterSpec:
    """Return the cluster spec that the files copied from the hosts describe.

    The spec's list of differences between the lab and the user's files is emptied, because the drills run on the real
    cluster.
    """
    document = describe([str(directory)])
    document |= {"name": attached.name, "differences": []}
    document["stack"] = {**document["stack"], "ignore": list(request.ignore)}
    if attached.clients:
        spec = ClusterSpec(**document | {"stack": document["stack"] | {"entry": _entry_of(attached)}})
        # If the clients use a host name or an address that these hosts lack, fall back to the
        # address that was inferred from the files.
        if system(SYSTEM).illegal(spec) is None and _is_entry_on_hosts(spec):
            return spec
    return ClusterSpec(**document)


def _is_entry_on_hosts(spec: ClusterSpec) -> bool:
    """Return whether the hosts have, may take or name every address to which the clients connect."""
    stack = stack_of(spec)
    known = {*facts_of(spec)["names"].values(), *virtual_addresses(stack)}
    known.update(str(address.ip) for host in stack.hosts for address in host.addresses)
    if stack.observed:
        known.update(address.partition("/")[0] for host in stack.observed.hosts for address in host.addresses)
    return all(address in known for address, _port in entry_addresses(spec))


def _entry_of(attached: AttachedSpec) -> str:
    stated = conninfo_to_dict(attached.clients)
    return make_conninfo("", **{key: stated[key] for key in ("host", "port", "dbname") if key in stated})


def uses_entry(attached: AttachedSpec, spec: ClusterSpec) -> bool:
    """Return whether the clients connect to the entry point from which the deployment's proxies were traced."""
    return bool(attached.clients) and facts_of(spec)["entry"] == _entry_of(attached)


def _entry_warnings(attached: AttachedSpec, spec: ClusterSpec) -> tuple[str, ...]:
    if not attached.clients or uses_entry(attached, spec):
        return ()
    return (
        f"the clients connect to {_entry_of(attached)}, which was not found on these hosts. No failure hits it, and "
        f"the list and the limits are those of {facts_of(spec)['entry']}",
    )


def _changes_on_hosts(
    spec: ClusterSpec, store: Path, settings: Mapping[str, object]
) -> tuple[ConfigChange, ...]:
    """Return a fix's changes, with each file named HOST/PATH instead of by the path of its local copy."""
    changes = []
    for change in changes_of(spec, settings):
        # Drop the diff of versions.txt, which exists only in the local copy. The change's steps describe the upgrade.
        if Path(change.file).name == VERSIONS_FILE:
            changes.append(replace(change, file="", diff=""))
        else:
            changes.append(
                replace(change, file=by_host(change.file, store), diff=by_host(change.diff, store))
            )
    return tuple(changes)


def on_hosts(item: ReviewItem, store: Path) -> ReviewItem:
    """Return a review item that refers to the files on the hosts instead of the local copies."""
    file = by_host(item.file, store)
    return replace(
        item,
        file="observed" if file in (FACTS_FILE, VERSIONS_FILE) else file,
        summary=by_host(item.summary, store),
        correction=item.correction.removesuffix(COLLECT_AGAIN),
    )


def by_host(text: str, store: Path) -> str:
    """Return the text with the path of each collected file shortened to HOST/PATH."""
    directory = store / _HOSTS
    for name in (str(directory), relative_name(str(directory))):
        text = re.sub(rf"(^|(?<=\s)|(?<=\b[ab]/))/?{re.escape(name.lstrip('/'))}/", "", text)
    return text


def _digest_of_files(directory: Path) -> str:
    lines = {}
    for path in sorted(directory.rglob("*")):
        if path.is_file() and path.name not in (FACTS_FILE, "hosts") and not path.name.endswith("pgpass"):
            text = path.read_text(errors="replace")
            kept = [line for line in _CHANGES_BY_ITSELF.sub("", text).splitlines() if line.strip()]
            if kept and _WRITTEN_BY_PATRONI not in text:
                lines[str(path.relative_to(directory))] = sorted(kept) if path.parent == directory else kept
    return digest_of(lines)


async def _translated(attached: AttachedSpec, reason: str) -> RunningDeployment:
    subject = await read_subject([attached.name])
    warning = (
        f"the hosts' files were not read, so there is no review and no test of a proxy or the DCS: {reason}"
    )
    document = to_document(subject.spec)
    settings = {key: value for key, value in document.items() if key not in ("nodes", "differences")}
    spec = replace(subject.spec, differences=())
    may_overwrite = False
    # On Kubernetes, the leader key is normally kept in the API server, and not in etcd.
    if attached.attachment and not attached.platform:
        may_overwrite = await attached.attachment.may_overwrite_leader_key(attached.access)
    return RunningDeployment(
        replace(subject, spec=spec, warnings=(warning,)),
        {},
        digest_of(settings),
        reason,
        may_overwrite_leader_key=may_overwrite,
    )


def digest_of(content: object) -> str:
    """Return the SHA-256 digest of a JSON-serialisable configuration."""
    return hashlib.sha256(json.dumps(content, sort_keys=True).encode()).hexdigest()
