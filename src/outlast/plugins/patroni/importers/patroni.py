"""patroni.yml: what each node's Patroni is told. Several of them are one cluster.

Source: Patroni documentation, "YAML Configuration Settings", "Dynamic Configuration Settings".
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final

from pydantic import JsonValue

from outlast.config.document import Document
from outlast.config.importers.base import Source, shown
from outlast.plugins.patroni.timing_rule import DEFAULT_TIMING, effective_timing
from outlast.plugins.postgres.importers.draft import Draft, DraftNode, cluster_name, host_and_port, words_of
from outlast.plugins.postgres.importers.postgres import take_hba, take_parameters, take_version, why_no_user
from outlast.plugins.postgres.importers.walk import Mapped, Walk, switch
from outlast.plugins.postgres.servers.access import REPLICATOR, SUPERUSER

_DYNAMIC: Final = (
    *("maximum_lag_on_failover", "maximum_lag_on_syncnode", "max_timelines_history", "primary_start_timeout"),
    *(
        "primary_stop_timeout",
        "synchronous_node_count",
        "failsafe_mode",
        "check_timeline",
        "member_slots_ttl",
    ),
    *("ignore_slots",),
)
_FORMER: Final = {
    "master_start_timeout": "primary_start_timeout",
    "master_stop_timeout": "primary_stop_timeout",
}
_OWN_PLACE: Final = "the lab decides where its files are"
_YOUR_PROGRAM: Final = "a program on your machines, which the lab does not have"
_POSTGRESQL: Final[Mapping[str, str]] = {
    **dict.fromkeys(("callbacks", "pre_promote", "before_stop"), _YOUR_PROGRAM),
    **dict.fromkeys(
        ("create_replica_methods", "create_replica_method"), "the lab copies standbys with pg_basebackup"
    ),
    "basebackup": "the lab decides how standbys are copied",
    "recovery_conf": "Patroni sets up recovery; backup=on adds an archive to restore from",
    **dict.fromkeys(
        ("data_dir", "config_dir", "pgpass", "custom_conf", "krbsrvname", "bin_name", "proxy_address"),
        _OWN_PLACE,
    ),
    **dict.fromkeys(
        ("use_unix_socket", "use_unix_socket_repl"), "the lab's Patroni connects through the socket"
    ),
    "pg_ident": "roles in the lab log in by name",
}
_SWITCHES: Final = (
    *("use_pg_rewind", "use_slots", "remove_data_directory_on_rewind_failure"),
    *("remove_data_directory_on_diverged_timelines", "pg_ctl_timeout"),
)
_STORES: Final = ("consul", "zookeeper", "exhibitor", "kubernetes", "raft")
_PATH_VERSION: Final = re.compile(
    r"(?:postgresql|pgsql)[-/]?((?:9|\d{2})(?:\.\d{1,2})?)(?:/|\.|$)|/(\d{2}(?:\.\d{1,2})?)/bin"
)


class PatroniImporter:
    """Reads a patroni.yml."""

    name = "patroni"
    rank = 10

    def fits(self, source: Source) -> bool:
        """A scope, or a bootstrap and a postgresql, at the top."""
        top = set(re.findall(r"^([a-z0-9_]+):", source.text, re.M))
        return "services" not in top and ("scope" in top or {"bootstrap", "postgresql"} <= top)

    def read(self, source: Source, draft: Draft) -> None:
        """Take one node, and what it says of the cluster."""
        read_patroni(source.yaml(), source.file, draft)

    def read_node(self, document: Document, file: str, draft: Draft, node: DraftNode | None) -> None:
        """Take the configuration of a container."""
        read_patroni(document, file, draft, node)


def read_patroni(document: Document, file: str, draft: Draft, node: DraftNode | None = None) -> None:
    """Read a document of Patroni's. node: whose it is, where that is known; else it says so itself."""
    walk = Walk(document, draft, file)
    draft.claim("patroni", 9, walk.at())
    scope(walk)
    store(walk)
    node = node or _node(walk)
    dynamic(walk, "bootstrap", "dcs")
    _bootstrap(walk)
    _server(walk, node)
    _tags(walk, node)
    walk.leave_out("outlast logs shows what it writes", "log")
    for section in ("ctl", "restapi"):
        walk.leave_out("the lab's Patroni listens on port 8008 and has its own password", section)
    watchdog(walk)
    walk.rest("not a setting of the lab's Patroni")


def scope(walk: Walk) -> None:
    """Take the cluster's name."""
    if name := walk.text("scope"):
        clean = cluster_name(name)
        if "{" in name or "$" in name:
            walk.draft.leave_out(walk.at("scope"), "a template that another program fills in")
        else:
            walk.draft.take(
                walk.at("scope"), ("name",), clean, why="" if clean == name else "letters, digits, - and _"
            )
    walk.leave_out("a lab's etcd holds one cluster", "namespace")


def _node(walk: Walk) -> DraftNode:
    name = walk.text("name")
    name = "" if "{" in name or "$" in name else name
    host, port = host_and_port(
        walk.text("postgresql", "connect_address") or walk.text("postgresql", "listen"), 5432
    )
    host = "" if "{" in host or "$" in host or "," in host else host
    path = next(
        (key for key in (("name",), ("postgresql", "connect_address"), ("scope",)) if walk.get_unseen(*key)),
        (),
    )
    node = walk.draft.node(name, host, port, walk.at(*path))
    if name:
        walk.draft.accept(walk.at("name"), f"the node {node.name}")
    if walk.get("postgresql", "connect_address") is not None:
        say = walk.draft.accept if node.address and port == 5432 else walk.draft.change
        at = "" if node.address else "; the lab assigns its address"
        say(walk.at("postgresql", "connect_address"), f"{node.name} listens on port 5432 of its own host{at}")
    walk.leave_out("the lab's servers listen on port 5432, each on its own host", "postgresql", "listen")
    return node


def store(walk: Walk) -> None:
    """Take where the leader's key is held."""
    for kind in ("etcd", "etcd3"):
        settings = walk.mapping(kind)
        for key in ("hosts", "host", "url", "proxy"):
            if key in settings:
                for host in words_of(walk.get(kind, key)):
                    name, port = host_and_port(host, 2379)
                    walk.draft.dcs.setdefault(f"{name}:{port}", walk.at(kind, key))
                walk.draft.accept(walk.at(kind, key), f"dcs: {len(walk.draft.dcs)} members of etcd, so far")
        if settings and kind == "etcd":
            walk.draft.change(walk.at(kind), "the lab's Patroni uses version 3 of etcd's API: etcd3")
        walk.rest("the lab's etcd does not need it", kind)
    for kind in _STORES:
        if walk.get_unseen(kind) is not None:
            for host in words_of(walk.get(kind, "hosts") or []):
                walk.draft.dcs.setdefault(host, walk.at(kind, "hosts"))
            walk.draft.change(walk.at(kind), f"etcd replaces {kind}, so {kind} itself is not tested")
            walk.leave_out("see above", kind)


def dynamic(walk: Walk, *path: str) -> None:
    """Take the settings that Patroni keeps in its store."""
    settings = walk.mapping(*path)
    draft = walk.draft
    timing(walk, settings, *path)
    for key in settings:
        at = walk.at(*path, key)
        if key in _FORMER:
            draft.take(at, ("patroni", _FORMER[key]), walk.get(*path, key), why=f"the name of {key} today")
        elif key in _DYNAMIC:
            draft.take(at, ("patroni", key), switch(walk.get(*path, key)))
        elif key == "slots":
            _slots(walk, *path)
        elif key == "standby_cluster":
            walk.leave_out("it follows another cluster, which is not in the lab", *path, key)
    mode, strict = switch(settings.get("synchronous_mode")), switch(settings.get("synchronous_mode_strict"))
    walk.get(*path, "synchronous_mode"), walk.get(*path, "synchronous_mode_strict")
    if "synchronous_mode" in settings:
        sync = "quorum" if mode == "quorum" else "off" if not mode else "strict" if strict is True else "on"
        draft.take(walk.at(*path, "synchronous_mode"), ("sync",), sync)
    if "synchronous_mode_strict" in settings:
        draft.accept(walk.at(*path, "synchronous_mode_strict"), "part of sync")
    _shared_postgresql(walk, *path, "postgresql")


def timing(walk: Walk, settings: Mapped, *path: str) -> None:
    """Take ttl, loop_wait and retry_timeout as Patroni would run with them: it raises and lowers without an error."""
    said = {key: settings[key] for key in DEFAULT_TIMING if key in settings}
    if not said:
        return
    asked = {}
    for key in DEFAULT_TIMING:
        value = walk.get(*path, key)
        if value is None:
            value = DEFAULT_TIMING[key]
        if isinstance(value, bool) or not str(value).isdecimal():
            raise walk.at(*path, key).error(f"must be whole seconds, got {shown(value)}")
        asked[key] = int(str(value))
    runs = effective_timing(asked)
    for key in DEFAULT_TIMING:
        at = walk.at(*path, key) if key in said else walk.at(*path, next(iter(said)))
        why = f"instead of {asked[key]}: Patroni itself holds loop_wait + 2 × retry_timeout ≤ ttl, without an error"
        if runs == DEFAULT_TIMING:
            if key in said:
                walk.draft.take(at, ("profile",), "default", why="" if runs[key] == asked[key] else why)
        elif key in said or runs[key] != asked[key]:
            walk.draft.take(at, ("patroni", key), runs[key], why="" if runs[key] == asked[key] else why)


def _slots(walk: Walk, *path: str) -> None:
    for name, slot in walk.mapping(*path, "slots").items():
        at = walk.at(*path, "slots", name)
        walk.get(*path, "slots", name)
        if isinstance(slot, dict) and slot.get("type") == "physical":
            walk.draft.take(at, ("patroni", "slots", name), slot)
        else:
            walk.draft.leave_out(at, "a logical slot belongs to a database that the lab does not have")


def _shared_postgresql(walk: Walk, *path: str) -> None:
    settings = walk.mapping(*path)
    for key in settings:
        at = walk.at(*path, key)
        if key in _SWITCHES:
            walk.draft.take(at, ("patroni", "postgresql", key), switch(walk.get(*path, key)))
        elif key in _POSTGRESQL:
            walk.leave_out(_POSTGRESQL[key], *path, key)
    parameters = walk.mapping(*path, "parameters")
    walk.get(*path, "parameters")
    take_parameters(walk.draft, parameters, lambda name: walk.at(*path, "parameters", name))
    hba(walk, *path, "pg_hba")


def hba(walk: Walk, *path: str) -> None:
    """Take pg_hba lines."""
    lines = walk.items(*path)
    name = walk.get_unseen("postgresql", "authentication", "replication", "username")
    take_hba(
        walk.draft,
        [(walk.at(*path, index), str(line)) for index, line in enumerate(lines)],
        str(name or REPLICATOR),
    )


def _bootstrap(walk: Walk) -> None:
    initdb(walk, "bootstrap", "initdb")
    hba(walk, "bootstrap", "pg_hba")
    for name in walk.mapping("bootstrap", "users"):
        at = walk.at("bootstrap", "users", name)
        walk.get("bootstrap", "users", name)
        if reason := why_no_user(walk.draft, name):
            walk.draft.leave_out(at, reason)
        else:
            walk.draft.take(at, ("user",), name, why="with a generated password and an application's rights")
    for key in ("post_bootstrap", "post_init"):
        walk.leave_out(
            f"{_YOUR_PROGRAM}; outlast psql -- -f FILE or --set dataset=… fills the database",
            "bootstrap",
            key,
        )
    if method := walk.get("bootstrap", "method"):
        walk.leave_out(f"the lab's first node starts empty, not with {shown(method)}", "bootstrap", "method")
        if isinstance(method, str):
            walk.leave_out("see method", "bootstrap", method)


def initdb(walk: Walk, *path: str) -> None:
    """Take options of initdb, written as a list or a mapping."""
    options = walk.get(*path)
    entries: list[tuple[str | int, JsonValue]] = []
    if isinstance(options, list):
        entries = list(enumerate(options))
    elif isinstance(options, dict):
        entries = [(key, {key: value}) for key, value in options.items()]
    for place, entry in entries:
        at = walk.at(*path, place)
        key, value = next(iter(entry.items())) if isinstance(entry, dict) and entry else (str(entry), None)
        if key in ("data-checksums", "k"):
            walk.draft.take(at, ("checksums",), switch(value) is not False)
        elif key == "no-data-checksums":
            walk.draft.take(at, ("checksums",), value=False)
        elif key in ("encoding", "E") and str(value).upper().replace("-", "") == "UTF8":
            walk.draft.accept(at, "the lab's databases are UTF8")
        else:
            walk.draft.leave_out(at, f"initdb's {shown(key)}: the lab creates its databases itself")


def _server(walk: Walk, node: DraftNode) -> None:
    bin_dir = walk.text("postgresql", "bin_dir")
    if bin_dir:
        version(walk, bin_dir, "postgresql", "bin_dir")
    for role, ours in (("superuser", SUPERUSER), ("replication", REPLICATOR), ("rewind", SUPERUSER)):
        path = ("postgresql", "authentication", role)
        name = walk.text(*path, "username")
        if name and name != ours:
            walk.draft.change(walk.at(*path, "username"), f"the lab's role for this is {ours}")
        elif name:
            walk.draft.accept(walk.at(*path, "username"), "the lab's role has that name")
    _shared_postgresql(walk, "postgresql")


def version(walk: Walk, text: str, *path: str) -> None:
    """Take PostgreSQL's major version from a path such as /usr/lib/postgresql/16/bin."""
    match = _PATH_VERSION.search(text)
    number = next(filter(None, match.groups()), None) if match else None
    take_version(walk.draft, number, walk.at(*path))


def _tags(walk: Walk, node: DraftNode) -> None:
    for name in walk.mapping("tags"):
        at, value = walk.at("tags", name), switch(walk.get("tags", name))
        if isinstance(value, dict | list) or value is None:
            walk.draft.leave_out(at, "a tag has one value")
        elif name == "nostream" and value:
            walk.draft.leave_out(at, "it would follow from an archive alone: set it with backup=on")
        else:
            node.tags[name] = value
            walk.draft.accept(at, f"nodes.{node.name}.tags.{name}: {shown(value)}")


def watchdog(walk: Walk) -> None:
    """Take whether a watchdog guards the primary."""
    mode = walk.get("watchdog", "mode")
    if mode is not None:
        on = switch(mode) is not False
        why = "the lab has its own device, and mode is required" if on and mode != "required" else ""
        walk.draft.take(walk.at("watchdog", "mode"), ("watchdog",), on, why=why)
    walk.rest("the lab has its own watchdog", "watchdog")
