"""Notes the containers, variables, keys and scripts of a Compose project that the lab does not use."""

from __future__ import annotations

import re
from collections.abc import Collection, Sequence
from itertools import product
from typing import Final

from outlast.config.importers.base import Action, At, is_secret, shown
from outlast.plugins.compose.importer.container import Container
from outlast.plugins.compose.importer.long_form import as_mapping
from outlast.plugins.compose.importer.purpose import JOB, OTHER, SERVER
from outlast.plugins.compose.importer.selection import Classified
from outlast.plugins.compose.importer.services import PROXIES
from outlast.plugins.compose.importer.shell import runs
from outlast.plugins.postgres.importers._harmless import is_password
from outlast.plugins.postgres.importers.draft import Draft

_LEFT_OUT: Final = {
    JOB: "this container is a client of the cluster, not a server",
    OTHER: "a lab runs only databases, load balancers and monitoring",
}
_VIRTUAL_IP: Final = "keepalived|vip-manager|ucarp"
_OBSERVERS: Final = re.compile(r"pgadmin|adminer|pgweb|pghero|pgwatch|exporter|cadvisor|loki|promtail")
_HARMLESS_VARIABLE: Final = re.compile(
    r"TZ|LANG|LC_\w+|PGDATA|PGVERSION|\w+_(DATA_DIR|LOG_?LEVEL|DEBUG|USER(NAME)?|DB|DATABASE)|PATRONI_(NAME|LOG_\w+)"
    r"|ALLOW_NONE_AUTHENTICATION|ETCDCTL_\w+|(SPILO|PATRONI)_CONFIGURATION"
)
_HARMLESS_KEYS: Final = (
    *(
        "container_name",
        "hostname",
        "build",
        "volumes",
        "networks",
        "expose",
        "depends_on",
        "links",
        "env_file",
    ),
    *(
        "labels",
        "logging",
        "healthcheck",
        "user",
        "shm_size",
        "secrets",
        "configs",
        "profiles",
        "platform",
        "tty",
    ),
    *("stdin_open", "working_dir", "pull_policy", "command", "entrypoint"),
)
_DATA_DIRECTORY: Final = re.compile(
    r"data(/|$)|pgroot|^/(var/lib|bitnami)/(postgresql|pgsql|patroni|etcd)(/|$)"
)
_PLAIN_COMMAND: Final = re.compile(
    r"(exec )?(\S*python3? )?(\S*/)?(patroni(\.py)?|etcd|haproxy|pgbouncer|pgpool|postgres|-\S+)( [^;&|`]*)?"
)


def note_rest(members: Sequence[Classified], draft: Draft) -> None:
    """Give a note to each container, and to each variable and key of the cluster's own, that has none yet."""
    noted = {note.at for note in draft.notes}
    used = {note.at for note in draft.notes if note.action is Action.TAKEN}
    _note_wiring(
        draft,
        [one for one in members if one.container.at in used and one.purpose in (SERVER, "etcd", *PROXIES)],
    )
    for member in members:
        container = member.container
        found = container.find(runs(_VIRTUAL_IP))
        if named := re.search(
            _VIRTUAL_IP, found.match[0] if found else f"{container.labels} {container.name}"
        ):
            draft.warn(
                found.at if found else container.at, f"the lab does not run {named[0]}, and has no virtual IP"
            )
        if container.at not in noted:
            why = _LEFT_OUT.get(member.purpose, "the lab for this cluster does not use it")
            draft.leave_out(container.at, why, harmless=_OBSERVERS.search(container.labels) is not None)
        elif container.at in used and member.purpose in (SERVER, "etcd", *PROXIES):
            _note_member(draft, container, noted)


def _note_wiring(draft: Draft, members: Sequence[Classified]) -> None:
    """Record the members that a server cannot reach, and the data volumes that are shared or lose writes."""
    for server, other in product((one.container for one in members if one.purpose == SERVER), members):
        mine, theirs = (
            set(as_mapping(one.service.get("networks"))) or {"default"} for one in (server, other.container)
        )
        if not mine & theirs:
            yours = f"{server.name} shares no network with some other members"
            draft.differ(server.place("networks"), yours, "the lab has one network")
    for container in (one.container for one in members if one.purpose not in PROXIES):
        for target, mount in as_mapping(container.service.get("volumes")).items():
            if not _DATA_DIRECTORY.search(target) or "." in target.rpartition("/")[2]:
                continue
            if "loses_writes" in mount:
                yours = f"the volume at {shown(target)} is temporary or read-only"
                draft.differ(container.place("volumes"), yours, "the lab keeps its data")
            elif source := mount.get("path") or mount.get("volume"):
                draft.expect_unique(container.at, f"the data volume {source}")


def _note_member(draft: Draft, container: Container, noted: Collection[At]) -> None:
    for key, value in container.env.items():
        if value.at not in noted:
            why = (
                "the lab generates its own passwords and keys"
                if is_secret(key)
                else "the lab does not use this variable"
            )
            is_open = key.endswith("_LISTEN") and value in ("0.0.0.0:5432", "0.0.0.0:8008")
            is_own = key.endswith("_CONNECT_ADDRESS") and value.removesuffix(":8008") in container.hosts
            harmless = is_open or is_own or is_password(key) or bool(_HARMLESS_VARIABLE.fullmatch(key))
            draft.leave_out(value.at, why, harmless=harmless)
    keys = [key for key in container.service if key not in ("image", "environment", "ports")]
    if known := [key for key in keys if key in _HARMLESS_KEYS]:
        why = f"these keys were read only to detect the server's configuration: {', '.join(known)}"
        draft.leave_out(known[0].at, why, harmless=True)
    for key in keys:
        if key not in known:
            draft.differ(key.at, f"the container option {key}", "the lab does not apply it")
    command = " ".join(word for part in container.command for word in part.text.split())
    if command and not _PLAIN_COMMAND.fullmatch(command):
        draft.differ(
            container.place("command"), "the container starts through a script", "the lab does not run it"
        )
