"""Imports patroni.yml. Each file describes one node, and the files together describe a cluster.

Source: Patroni documentation, "YAML Configuration Settings"; its config.py, tags.py and watchdog/base.py.
"""

from __future__ import annotations

import re
from typing import Final

from pydantic import JsonValue

from outlast._internal.base.config.document import Document
from outlast._internal.base.config.formats.templates import ANY_PLACEHOLDER
from outlast._internal.base.config.importers.base import Action, At, Source, shown
from outlast._internal.base.secrets.suspects import may_hold_secret
from outlast._internal.deployment.formats.addresses import host_and_port
from outlast._internal.deployment.formats.patroni import parse_bool, parse_int, parse_watchdog_mode
from outlast._internal.deployment.formats.values import switch
from outlast._internal.deployment.model.patroni_dynamic import PatroniDynamicConfig
from outlast._internal.postgres.servers.access import REPLICATOR, SUPERUSER
from outlast._internal.systems.patroni.importers.documents import (
    local_model,
    warn_of_quoted_switch,
    yaml_document,
)
from outlast._internal.systems.patroni.importers.dynamic import KEYS, defaults, take_synchronous_mode
from outlast._internal.systems.patroni.importers.dynamic import dynamic as dynamic
from outlast._internal.systems.patroni.importers.dynamic import timing as timing
from outlast._internal.systems.patroni.importers.servers import (
    YOUR_PROGRAM,
    is_template,
    live_config,
    local_section,
)
from outlast._internal.systems.patroni.importers.servers import hba as hba
from outlast._internal.systems.patroni.importers.show_config import is_dynamic_config, read_live_config
from outlast._internal.systems.patroni.importers.stores import store as store
from outlast._internal.systems.patroni.importers.wiring import check_wiring
from outlast._internal.systems.patroni.settings import PRIORITY_TAGS, SWITCH_TAGS, WATCHDOG_MARGIN_S
from outlast._internal.translate.draft import Draft, DraftNode, cluster_name
from outlast._internal.translate.evidence import Fact, Precedence
from outlast._internal.translate.harmless import SECRET_LEFT_OUT
from outlast._internal.translate.postgres import (
    nearest_major,
    note_unfilled_version,
    take_version,
    why_no_user,
)
from outlast._internal.translate.walk import Walk

_NUMBER: Final = r"(9\.[0-6]|[12]\d(?:\.\d{1,2})?)"
_PATH_VERSION: Final = re.compile(
    rf"(?:postgres(?:ql)?|pgsql|pgpro|\b(?:pg|std|ent|1c))[-/_@]?{_NUMBER}(?!\d)|/{_NUMBER}/(?:bin|main|data)\b",
    re.IGNORECASE,
)
_HARMLESS_INITDB: Final = re.compile(
    r"encoding|E|(no-|icu-|builtin-)?locale(-provider)?|lc-\w+|auth(-host|-local)?"
)


class PatroniImporter:
    """Reads a patroni.yml."""

    name = "patroni"
    rank = 10

    def fits(self, source: Source) -> bool:
        """Return whether the file looks like a patroni.yml rather than a Compose file.

        It must have a ``scope``, a ``bootstrap.dcs``, or two of ``bootstrap``, ``postgresql`` and
        ``restapi``.
        """
        top = set(re.findall(r"^([a-z0-9_]+):", source.text, re.M))
        sections = top & {"bootstrap", "postgresql", "restapi"}
        seeds_dcs = "bootstrap" in top and re.search(r"^\s+dcs:", source.text, re.M) is not None
        return "services" not in top and ("scope" in top or len(sections) > 1 or seeds_dcs)

    def read(self, source: Source, draft: Draft) -> None:
        """Import one node and the cluster-wide settings, or Patroni's dynamic configuration if the file holds that."""
        document = yaml_document(source, draft)
        if is_dynamic_config(document.data):
            read_live_config(document, source.file, draft)
        elif _is_selected(Walk(document, draft, source.file)):
            read_patroni(document, source.file, draft)

    def read_node(self, document: Document, file: str, draft: Draft, node: DraftNode | None) -> None:
        """Import the patroni.yml that was found in a container."""
        read_patroni(document, file, draft, node)


def read_patroni(document: Document, file: str, draft: Draft, node: DraftNode | None = None) -> None:
    """Import a parsed patroni.yml.

    Args:
        node: The node to which the document belongs. If it is None, the document's own name and address
            identify the node.
    """
    walk = Walk(document, draft, file)
    draft.claim("patroni", 9, walk.at())
    scope(walk)
    is_complete = node is None
    node = node or _node(walk)
    # Whichever node starts first initialises the DCS, so all files with a bootstrap section must agree.
    with draft.copy_of("bootstrap" if walk.get_unseen("bootstrap") else "no bootstrap", walk.at()):
        dynamic(walk, "bootstrap", "dcs", local=walk.mapping("postgresql"))
        _bootstrap(walk)
    with draft.copy_of("patroni.yml", walk.at()):
        store(walk, node)
        _citus(walk)
        _misplaced(walk)
        _server(walk)
        if is_complete:
            old_rewind(walk)
        watchdog(walk)
        check_wiring(walk, node, is_complete=is_complete)
    for name in walk.mapping("tags"):
        take_tag(draft, node, walk.at("tags", name), name, walk.get("tags", name))
    walk.leave_out("the lab configures logging itself; view the logs with outlast logs", "log", harmless=True)
    api = "in the lab, Patroni listens on port 8008 without TLS, and uses a generated password"
    walk.leave_out(api, "ctl", harmless=True)
    walk.rest(
        api, "restapi", harmless=r"listen|connect_address|auth|authentication\..*|https?_extra_headers\..*"
    )
    walk.rest(
        "this Patroni setting is not used in the lab",
        harmless=r"name|scope|postgresql\.(listen|connect_address)",
    )
    _defaults(walk)


def _defaults(walk: Walk) -> None:
    draft = walk.draft
    in_dcs = "stored in the DCS; also import the output of patronictl show-config"
    if walk.get_unseen("bootstrap"):  # nodes without a bootstrap section wait for a node that has it
        draft.supply(in_dcs)
    elif live_config(draft) is None:
        for fact in (Fact.SYNC, Fact.TIMING):
            draft.unknown(fact, in_dcs, walk.at())
    defaults(draft)
    draft.default(
        ("watchdog",),
        False,
        "Patroni's default watchdog mode (automatic) has no effect unless a watchdog device is set up",
    )


def _cluster_of(walk: Walk) -> str:
    """Return the cluster name that ``--cluster`` matches. Each Citus worker group is a separate cluster."""
    name, group = walk.text("scope"), walk.get_unseen("citus", "group")
    if "{" in name or "$" in name:
        return ""
    return f"{name}-{group}" if name and parse_int(group) else name


def _is_selected(walk: Walk) -> bool:
    """Return whether the file belongs to the cluster to import.

    Raises ConfigError if the files describe several clusters and ``--cluster`` was not given.
    """
    draft, name, at = walk.draft, _cluster_of(walk), walk.at("scope")
    if not name:
        return True
    if draft.options.cluster is not None:
        is_wanted = draft.options.cluster in (name, cluster_name(name))
        draft.selected |= is_wanted
        if not is_wanted:
            draft.leave_out(at, f"this file belongs to a different cluster, {shown(name)}", harmless=True)
        return is_wanted
    earlier, first = draft.settings.get(("name",), (None, at))
    if first.key == "scope" and earlier not in (None, cluster_name(name)):
        draft.select({str(earlier): first, cluster_name(name): at})
    return True


def scope(walk: Walk) -> None:
    """Import ``scope`` as the cluster's name."""
    name = _cluster_of(walk)
    if clean := cluster_name(name):
        walk.draft.take(
            walk.at("scope"),
            ("name",),
            clean,
            why="" if clean == name else "a lab name can contain only letters, digits, - and _",
            harmless=True,
        )
    elif name:
        walk.leave_out("a lab name must contain ASCII letters or digits", "scope", harmless=True)
    else:
        walk.leave_out("the value is an unfilled template", "scope", harmless=True)
        walk.draft.unrendered.add(walk.at("scope"))
    walk.leave_out("not needed, because the lab's etcd serves only one cluster", "namespace", harmless=True)


def _node(walk: Walk) -> DraftNode:
    name = walk.text("name") or local_model(walk).name.text
    name = "" if "{" in name or "$" in name else name
    host, port = host_and_port(
        walk.text("postgresql", "connect_address") or walk.text("postgresql", "listen"), 5432
    )
    if "<" in host:  # The file is a pattern, in which the user is to fill in each node's address and name.
        name = host = ""
    host = "" if "{" in host or "$" in host else host.partition(",")[0]
    path = next(
        (key for key in (("name",), ("postgresql", "connect_address"), ("scope",)) if walk.get_unseen(*key)),
        (),
    )
    node = walk.draft.own_node(name, host, port, walk.at(*path))
    if name:
        walk.draft.accept(walk.at("name"), f"the node {node.name}", key=("nodes", node.name))
    if walk.get("postgresql", "connect_address") is not None:
        action = Action.TAKEN if node.address and port == 5432 else Action.CHANGED
        at = "" if node.address else "; the lab assigns its address"
        walk.draft.note(
            walk.at("postgresql", "connect_address"),
            action,
            f"{node.name} listens on port 5432 on a separate host{at}",
            harmless=True,
        )
    walk.leave_out(
        "in the lab, each server listens on port 5432 on a separate host",
        "postgresql",
        "listen",
        harmless=True,
    )
    return node


def _citus(walk: Walk) -> None:
    if walk.get("citus") is None:
        return
    draft, at = walk.draft, walk.at("citus")
    draft.leave_out(at, "the lab does not run Citus")
    draft.warn(at, "the lab runs only one group of this Citus cluster, as plain PostgreSQL")
    settings = walk.mapping("bootstrap", "dcs")
    if "synchronous_mode" not in settings and live_config(draft) is None:
        take_synchronous_mode(draft, at, PatroniDynamicConfig.of({**settings, "synchronous_mode": "quorum"}))
        draft.assume(Fact.SYNC, "Patroni's default with Citus", at)


def _misplaced(walk: Walk) -> None:
    """Warn about dynamic settings in a section where Patroni ignores them, which is a common mistake."""
    shared = ("bootstrap", "dcs", "postgresql")
    sections = (
        (),
        ("bootstrap",),
        ("dcs",),
        ("postgresql",),
        shared,
        (*shared, "parameters"),
        ("postgresql", "parameters"),
    )
    for path in sections:
        section = walk.get_unseen(*path)
        ignored = [key for key in section if key in KEYS] if isinstance(section, dict) else []
        for key in ignored:
            walk.leave_out(
                "Patroni reads this setting only directly under bootstrap.dcs", *path, key, harmless=True
            )
        if ignored:
            names = ", ".join(ignored)
            walk.draft.warn(
                walk.at(*path, ignored[0]),
                f"Patroni ignores {names} in this section, and so does the lab; it has an effect only in "
                "bootstrap.dcs",
                about_sync="sync" in names,
                harmless=True,
            )
    for path in (
        ("bootstrap", "postgresql"),
        ("bootstrap", "parameters"),
        ("bootstrap", "dcs", "parameters"),
    ):
        if walk.get(*path):
            walk.draft.leave_out(walk.at(*path), "Patroni does not read this setting here", harmless=True)
            walk.draft.warn(
                walk.at(*path), "Patroni ignores this section here, and so does the lab", harmless=True
            )


def _bootstrap(walk: Walk) -> None:
    initdb(walk, "bootstrap", "initdb")
    shared = None if live_config(walk.draft) else walk.get_unseen("bootstrap", "dcs", "postgresql", "pg_hba")
    if shared or walk.get_unseen("postgresql", "pg_hba"):
        walk.leave_out("Patroni uses postgresql.pg_hba instead", "bootstrap", "pg_hba", harmless=True)
    else:
        hba(walk, "bootstrap", "pg_hba")
    for name in walk.mapping("bootstrap", "users"):
        at = walk.at("bootstrap", "users", name)
        walk.get("bootstrap", "users", name)
        if reason := why_no_user(walk.draft, name):
            walk.draft.leave_out(at, reason, harmless=True)
        else:
            walk.draft.take(
                at,
                ("user",),
                name,
                why="created with a generated password and application privileges",
                harmless=True,
            )
    for key in ("post_bootstrap", "post_init"):
        walk.leave_out(
            f"{YOUR_PROGRAM}; load data with outlast psql -- -f FILE or --set dataset=NAME",
            "bootstrap",
            key,
        )
    if (method := walk.get("bootstrap", "method")) and method != "initdb":
        walk.leave_out(
            f"the lab creates an empty first node instead of using the {shown(method)} bootstrap method",
            "bootstrap",
            "method",
        )
        if isinstance(method, str):
            walk.leave_out(
                "belongs to a bootstrap method that the lab does not use", "bootstrap", method, harmless=True
            )


def initdb(walk: Walk, *path: str) -> None:
    """Import the options of initdb, written as a list or a mapping."""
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
            walk.draft.accept(at, "the lab's databases use UTF8")
        else:
            walk.draft.leave_out(
                at,
                f"the initdb option {shown(key)} is ignored because the lab runs initdb with its own options",
                harmless=_HARMLESS_INITDB.fullmatch(key) is not None,
            )


def _server(walk: Walk) -> None:
    _version_from_paths(walk)
    for role, ours in (("superuser", SUPERUSER), ("replication", REPLICATOR), ("rewind", SUPERUSER)):
        path = ("postgresql", "authentication", role)
        name = walk.text(*path, "username")
        if name and name != ours:
            walk.draft.change(
                walk.at(*path, "username"), f"the lab uses the role {ours} instead", harmless=True
            )
        elif name:
            walk.draft.accept(walk.at(*path, "username"), "the lab uses the same role name")
    local_section(walk)


def old_rewind(walk: Walk) -> None:
    """Import ``use_pg_rewind`` from a file whose logins are in the old place, where they decide that setting."""
    if (local := local_model(walk)).has_old_logins:
        is_on = local.postgresql(PatroniDynamicConfig(local.seed))["use_pg_rewind"].value
        key = ("patroni", "postgresql", "use_pg_rewind")
        walk.draft.take(walk.at("postgresql", "pg_rewind"), key, is_on, precedence=Precedence.OVERRIDE + 1)


def _version_from_paths(walk: Walk) -> None:
    """Import PostgreSQL's version from ``bin_dir``.

    ``data_dir`` and ``config_dir`` only supply a default, because they may keep their names after an upgrade.
    """
    for path in (("postgresql", "bin_dir"), ("bootstrap", "dcs", "postgresql", "bin_dir")):
        if _PATH_VERSION.search(str(walk.get_unseen(*path))):
            version(walk, walk.text(*path), *path)
            return
        note_unfilled_version(walk.draft, str(walk.get_unseen(*path)), walk.at(*path))
    walk.leave_out("the path does not contain a version number", "postgresql", "bin_dir", harmless=True)
    for key in ("data_dir", "config_dir"):
        if match := _PATH_VERSION.search(str(walk.get_unseen("postgresql", key))):
            number = match[1] or match[2]
            reason = f"the {key} path suggests version {number}"
            major = int(number.partition(".")[0])
            runs = nearest_major(walk.draft, major)
            walk.draft.default(
                ("version",), runs, reason if runs == major else f"{reason}, which labs do not support"
            )
            return


def version(walk: Walk, text: str, *path: str) -> None:
    """Import PostgreSQL's major version from a path such as /usr/lib/postgresql/16/bin."""
    match = _PATH_VERSION.search(text)
    number = next(filter(None, match.groups()), None) if match else None
    take_version(walk.draft, number, walk.at(*path))


def take_tag(draft: Draft, node: DraftNode, at: At, name: str, value: JsonValue) -> None:
    """Import one tag of a node."""
    if isinstance(value, dict | list) or value is None or value == "":
        draft.leave_out(
            at,
            "a tag must have a single value",
            harmless=not value or name not in (*SWITCH_TAGS, *PRIORITY_TAGS),
        )
        return
    if is_template(value):
        draft.leave_out(at, "the value is an unfilled template")
        draft.unrendered.add(at)
        if name in (*SWITCH_TAGS, *PRIORITY_TAGS, "replicatefrom"):
            draft.warn(at, f"the {name} tag is an unfilled template, so it is not set on any node in the lab")
        return
    if name == "nostream" and parse_bool(value):
        draft.leave_out(at, "a nostream node needs a WAL archive; set this tag together with backup=on")
        draft.warn(at, f"{node.name} uses streaming replication in the lab, although it is tagged nostream")
        return
    if name in SWITCH_TAGS and name != "nostream" and str(value).lower() == "false" and value is not False:
        warn_of_quoted_switch(draft, at, value)
        value = True
    elif name in SWITCH_TAGS:
        value = name != "nostream" and bool(switch(value))
    elif name in PRIORITY_TAGS:
        priority = parse_int(value)
        value = 1 if priority is None else max(priority, 0)
    elif name != "replicatefrom" and may_hold_secret(name, value):
        draft.leave_out(at, SECRET_LEFT_OUT, harmless=True)
        return
    node.tags[name] = switch(value)
    draft.accept(at, f"nodes.{node.name}.tags.{name}: {shown(value)}", key=("nodes", node.name, "tags", name))


def watchdog(walk: Walk) -> None:
    """Import the ``watchdog`` section: whether the watchdog is on, and its safety margin."""
    if walk.mapping("watchdog"):
        at, mode = walk.at("watchdog", "mode"), walk.get("watchdog", "mode")
        mode = "automatic" if mode is None else mode
        if parse_watchdog_mode(mode) == "automatic":
            walk.draft.take(at, ("watchdog",), value=False)
            text = (
                "the watchdog is optional, so the lab has none; if your hosts have one, add --set watchdog=on"
            )
            if not walk.draft.is_set("watchdog"):
                walk.draft.warn(at, text, harmless=True)
        else:
            take_watchdog(walk.draft, at, mode)
        path = ("watchdog", "safety_margin")
        if _guards(mode) and (margin := parse_int(walk.get(*path))) not in (None, WATCHDOG_MARGIN_S):
            walk.draft.take(walk.at(*path), ("patroni", *path), margin)
    is_usual = re.fullmatch(r"/dev/watchdog\d*", str(walk.get_unseen("watchdog", "device")))
    if not _guards(walk.get_unseen("watchdog", "mode") or "off"):
        harmless = ".*"
    elif is_usual:
        harmless = "device"
    else:
        harmless = ""
    walk.rest("the lab provides its own watchdog device", "watchdog", harmless=harmless)


def take_watchdog(draft: Draft, at: At, mode: JsonValue) -> None:
    """Import a value of ``watchdog.mode``."""
    why = (
        "the lab provides a watchdog device and sets mode to required"
        if str(mode).lower().startswith("auto")
        else ""
    )
    if is_template(mode) or ANY_PLACEHOLDER.search(str(mode)):
        draft.warn(at, f"{shown(mode)} is an unfilled template; add --set watchdog=on or --set watchdog=off")
    else:
        if not _guards(mode) and switch(mode) is not False:
            draft.warn(
                at,
                f"Patroni does not recognize the mode {shown(mode)} and disables the watchdog",
                harmless=True,
            )
        draft.take(at, ("watchdog",), _guards(mode), why=why)


def _guards(mode: JsonValue) -> bool:
    return parse_watchdog_mode(mode) != "off"
