"""autobase (vitabaks): an Ansible inventory, as INI or YAML, and the variables of its groups.

Source: autobase documentation, "Inventory", "Variables".
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Final

from pydantic import JsonValue

from outlast.config.document import Document, Place
from outlast.config.formats.base import Path
from outlast.config.importers.base import At, Source, shown
from outlast.plugins.patroni.importers.patroni import dynamic
from outlast.plugins.postgres.importers.draft import Draft, cluster_name, is_address
from outlast.plugins.postgres.importers.postgres import take_hba, take_parameters, take_version, why_no_user
from outlast.plugins.postgres.importers.walk import Walk, switch

GROUPS: Final = (
    "etcd_cluster",
    "consul_instances",
    "balancers",
    "master",
    "replica",
    "postgres_cluster",
    "pgbackrest",
)
_DYNAMIC: Final = {
    "patroni_ttl": "ttl",
    "patroni_loop_wait": "loop_wait",
    "patroni_retry_timeout": "retry_timeout",
    "patroni_maximum_lag_on_failover": "maximum_lag_on_failover",
    "patroni_primary_start_timeout": "primary_start_timeout",
    "patroni_master_start_timeout": "primary_start_timeout",
    "synchronous_mode": "synchronous_mode",
    "synchronous_mode_strict": "synchronous_mode_strict",
    "synchronous_node_count": "synchronous_node_count",
}
_POOL: Final = {
    "pgbouncer_max_client_conn": "max_client_conn",
    "pgbouncer_max_db_connections": "max_db_connections",
    "pgbouncer_default_pool_size": "default_pool_size",
    "pgbouncer_query_wait_timeout": "query_wait_timeout",
    "pgbouncer_default_pool_mode": "pool_mode",
    "pgbouncer_max_prepared_statements": "max_prepared_statements",
}
_CHECK: Final = {"inter": "inter", "fastinter": "fastinter", "fall": "fall", "rise_master": "rise"}
Places = dict[Path, Place]
_TEMPLATE: Final = "a template that only Ansible can fill in"


class InventoryImporter:
    """Reads an inventory or a file of variables."""

    name = "autobase"
    rank = 40

    def fits(self, source: Source) -> bool:
        """It has autobase's groups, or its variables."""
        return (
            re.search(rf"^\s*\[({'|'.join(GROUPS)})(:\w+)?\]", source.text, re.M) is not None
            or re.search(rf"^\s+({'|'.join(GROUPS[:-1])}):", source.text, re.M) is not None
            or re.search(r"^(patroni_cluster_name|postgresql_parameters|patroni_ttl)\s*:", source.text, re.M)
            is not None
        )

    def read(self, source: Source, draft: Draft) -> None:
        """Take hosts as members, and variables as settings."""
        draft.claim("patroni", 6, At(source.file, None, ""))
        if re.search(r"^\s*\[[^\]\n]+\]\s*(#.*)?$", source.text, re.M):
            _read_ini(source, draft)
            return
        document = source.yaml()
        walk = Walk(document, draft, source.file)
        if any(isinstance(document.data.get(key), dict) for key in ("all", *GROUPS)):
            for group in list(document.data):
                _group(walk, group, (group,))
        else:
            _variables(walk)
        walk.rest("for autobase only")


# inventories


def _read_ini(source: Source, draft: Draft) -> None:
    section = ""
    variables: dict[str, JsonValue] = {}
    lines: dict[str, int] = {}
    for number, text in enumerate(source.text.splitlines(), start=1):
        line = text.strip()
        if not line or line[0] in "#;":
            continue
        if header := re.fullmatch(r"\[([^\]]+)\]\s*(?:#.*)?", line):
            section = header[1]
            continue
        at = At(source.file, number, section)
        if section.endswith(":vars"):
            name, _, value = line.partition("=")
            variables[name.strip()] = value.split(" #")[0].strip().strip("'\"")
            lines[name.strip()] = number
        elif section.endswith(":children"):
            draft.accept(at, f"the group {shown(line)}")
        else:
            try:
                host, *assignments = shlex.split(line, comments=True)
            except ValueError:
                raise at.error("is no host: a quote is not closed") from None
            _host(draft, at, section, host, dict(word.split("=", 1) for word in assignments if "=" in word))
    places: Places = {
        (): Place(source.file),
        **{(name,): Place(source.file, line) for name, line in lines.items()},
    }
    walk = Walk(Document(variables, places), draft, source.file)
    _variables(walk)
    walk.rest("for Ansible only")


def _group(walk: Walk, name: str, path: tuple[str, ...]) -> None:
    """Read a group of a YAML inventory, its variables and its children."""
    for host, own in walk.mapping(*path, "hosts").items():
        host_variables = {key: str(value) for key, value in own.items()} if isinstance(own, dict) else {}
        walk.get(*path, "hosts", host)
        _host(walk.draft, walk.at(*path, "hosts", host), name, host, host_variables)
    variables = walk.mapping(*path, "vars")
    if variables:
        walk.get(*path, "vars")
        places: Places = {(): Place(walk.at().file)} | {
            (key,): Place(walk.at().file, walk.at(*path, "vars", key).line) for key in variables
        }
        below = Walk(Document(variables, places), walk.draft, walk.at().file)
        _variables(below)
        below.rest("for Ansible only")
    for child in walk.mapping(*path, "children"):
        _group(walk, child, (*path, "children", child))


def _host(draft: Draft, at: At, group: str, host: str, variables: Mapping[str, str]) -> None:
    if group == "etcd_cluster":
        draft.dcs.setdefault(f"{host}:2379", at)
        draft.accept(at, "a member of etcd")
    elif group == "consul_instances":
        draft.change(at, "etcd replaces Consul, so Consul itself is not tested")
    elif group == "balancers":
        draft.service("haproxy", "haproxy", at)
        draft.accept(at, "the HAProxy; a lab has one, on its own host")
    elif group in ("master", "replica", "postgres_cluster", "primary"):
        address = next(
            (
                candidate
                for candidate in (variables.get("bind_address"), host, variables.get("ansible_host"))
                if candidate and is_address(candidate)
            ),
            host,
        )
        node = draft.node(variables.get("hostname") or ("" if is_address(host) else host), address, 5432, at)
        if group in ("master", "primary"):
            node.role = "primary"
        for tag in variables.get("patroni_tags", "").split(","):
            key, equals, value = tag.partition("=")
            if equals:
                known = switch(value)
                node.tags[key.strip()] = int(value) if value.isdecimal() else known
        if variables.get("patroni_replicatefrom"):
            node.tags["replicatefrom"] = variables["patroni_replicatefrom"]
        draft.accept(at, f"the node {node.name}")
    else:
        draft.leave_out(
            at,
            "backup=on adds an archive" if group == "pgbackrest" else "not a group of the cluster",
        )


# variables


def _variables(walk: Walk) -> None:
    draft = walk.draft
    known = {key: walk.get_unseen(key) for key in (*_DYNAMIC, *_POOL)}
    own = {key: value for key, value in known.items() if value is not None}
    for key in [key for key, value in own.items() if _is_template(value)]:
        walk.leave_out(_TEMPLATE, key)
        del own[key]
    _scalars(walk)
    _dynamic(walk, {key: own[key] for key in own if key in _DYNAMIC})
    for key in own:
        if key in _POOL:
            draft.take(walk.at(key), ("pgbouncer", _POOL[key]), _number(walk.get(key)))
    _parameters(walk)
    rules = [
        (walk.at("postgresql_pg_hba", index), _rule(rule))
        for index, rule in enumerate(walk.items("postgresql_pg_hba"))
    ]
    take_hba(draft, rules)
    _balancers(walk)
    for index, entry in enumerate(walk.items("postgresql_databases")):
        name = str(entry.get("db") or "") if isinstance(entry, dict) else ""
        _first(walk.at("postgresql_databases", index), draft, "database", "" if _is_template(name) else name)
    for index, entry in enumerate(walk.items("postgresql_users")):
        name = str(entry.get("name") or "") if isinstance(entry, dict) else ""
        reason = why_no_user(draft, name)
        _first(
            walk.at("postgresql_users", index), draft, "user", "" if reason or _is_template(name) else name
        )


def _first(at: At, draft: Draft, key: str, name: str) -> None:
    if name and (key,) not in draft.settings:
        draft.take(at, (key,), name)
    else:
        draft.leave_out(at, f"a lab has one {key} for the application, and it is not this one")


def _scalars(walk: Walk) -> None:
    draft = walk.draft
    for key, take in _SCALARS.items():
        value = walk.get(key)
        if value is None:
            continue
        if _is_template(value):
            draft.leave_out(walk.at(key), _TEMPLATE)
        else:
            take(walk, key, value)


def _name(walk: Walk, key: str, value: JsonValue) -> None:
    walk.draft.take(walk.at(key), ("name",), cluster_name(str(value)))


def _version(walk: Walk, key: str, value: JsonValue) -> None:
    take_version(walk.draft, int(str(value)) if str(value).isdecimal() else None, walk.at(key))


def _checksums(walk: Walk, key: str, value: JsonValue) -> None:
    walk.draft.take(walk.at(key), ("checksums",), switch(value) is not False)


def _service(kind: str) -> Callable[[Walk, str, JsonValue], None]:
    def take(walk: Walk, key: str, value: JsonValue) -> None:
        if switch(value) is True:
            walk.draft.service(kind, kind, walk.at(key))
        walk.draft.accept(walk.at(key), f"services: {'one' if switch(value) is True else 'no'} {kind}")

    return take


def _dcs_type(walk: Walk, key: str, value: JsonValue) -> None:
    if value == "etcd":
        walk.draft.accept(walk.at(key), "the same in the lab")
    else:
        walk.draft.change(walk.at(key), f"etcd replaces {shown(value)}, which itself is not tested")


_SCALARS: Final[Mapping[str, Callable[[Walk, str, JsonValue], None]]] = {
    "patroni_cluster_name": _name,
    "postgresql_version": _version,
    "postgresql_data_checksums": _checksums,
    "with_haproxy_load_balancing": _service("haproxy"),
    "pgbouncer_install": _service("pgbouncer"),
    "dcs_type": _dcs_type,
}


def _dynamic(walk: Walk, own: Mapping[str, JsonValue]) -> None:
    """Take what Patroni keeps in its store, as if a patroni.yml said it."""
    data = {_DYNAMIC[key]: _number(walk.get(key)) for key in own}
    if data:
        places: Places = {(): Place(walk.at().file)} | {
            (_DYNAMIC[key],): Place(walk.at().file, walk.at(key).line) for key in own
        }
        dynamic(Walk(Document(data, places), walk.draft, walk.at().file))


def _parameters(walk: Walk) -> None:
    parameters: dict[str, JsonValue] = {}
    places: dict[str, At] = {}
    for index, entry in enumerate(walk.items("postgresql_parameters")):
        at = walk.at("postgresql_parameters", index)
        if not isinstance(entry, dict) or "option" not in entry:
            raise at.error("must be {option: NAME, value: VALUE}")
        name = str(entry["option"])
        parameters[name] = entry.get("value")
        places[name] = replace(at, key=f"postgresql_parameters.{name}")
    take_parameters(walk.draft, parameters, lambda name: places[name])


def _rule(rule: JsonValue) -> str:
    if not isinstance(rule, dict):
        return str(rule)
    fields = (rule.get(key) for key in ("type", "database", "user", "address", "method", "options"))
    return " ".join(str(word) for word in fields if word)


def _balancers(walk: Walk) -> None:
    for key in walk.mapping("haproxy_timeout"):
        walk.draft.take(
            walk.at("haproxy_timeout", key), ("haproxy", f"timeout_{key}"), walk.get("haproxy_timeout", key)
        )
    checks = walk.mapping("haproxy_default_server")
    for key in checks:
        value, at = walk.get("haproxy_default_server", key), walk.at("haproxy_default_server", key)
        if key in _CHECK:
            walk.draft.take(at, ("haproxy", _CHECK[key]), _number(value))
        elif key == "on_marked_down":
            walk.draft.take(at, ("haproxy", "shutdown_sessions"), value == "shutdown-sessions")
        else:
            walk.draft.leave_out(at, "not a setting of the lab's HAProxy")
    limit = walk.get("haproxy_maxconn", "global")
    if limit is not None:
        walk.draft.take(walk.at("haproxy_maxconn", "global"), ("haproxy", "maxconn"), _number(limit))


def _number(value: JsonValue) -> JsonValue:
    return int(value) if isinstance(value, str) and value.isdecimal() else value


def _is_template(value: JsonValue) -> bool:
    return isinstance(value, str) and ("{{" in value or "{%" in value)
