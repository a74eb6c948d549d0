"""Imports an Autobase (vitabaks) Ansible inventory, in INI or YAML, and its group variables.

Source: Autobase's role defaults and its templates of patroni.yml and haproxy.cfg.
"""

from __future__ import annotations

import re
from collections.abc import Collection
from dataclasses import replace
from pathlib import Path as FilePath
from typing import Final

from patroni.utils import parse_bool
from pydantic import JsonValue

from outlast._internal.base.config.formats.base import Path
from outlast._internal.base.config.importers.base import At, Source, shown
from outlast._internal.deployment.formats.addresses import is_address
from outlast._internal.deployment.formats.values import switch
from outlast._internal.systems.patroni.importers.ansible import (
    Inventory,
    RenderedWalk,
    Settings,
    Variable,
    Variables,
    file_variables,
    is_ini,
    is_jinja,
    read_variables,
    take_application,
    warn_if_hosts_differ,
)
from outlast._internal.systems.patroni.importers.dynamic import dynamic, warn_standby_cluster
from outlast._internal.systems.patroni.importers.patroni import take_tag, take_watchdog
from outlast._internal.systems.patroni.importers.servers import local_section
from outlast._internal.systems.patroni.importers.stores import warn_replaced_store
from outlast._internal.translate.draft import Draft, cluster_name
from outlast._internal.translate.evidence import Fact
from outlast._internal.translate.pgbouncer import pgbouncer_defaults
from outlast._internal.translate.postgres import take_hba, take_version

GROUPS: Final = (
    *("etcd_cluster", "consul_instances", "balancers"),
    *("master", "replica", "postgres_cluster", "pgbackrest"),
)
_YAML_GROUP: Final = rf"^[ \t]*({'|'.join(GROUPS[:-1])}):[\s{{]*(hosts|children|vars):"
_PRIMARY: Final = ("master", "primary")
_HOST_VARIABLES: Final = ("hostname", "bind_address", "ansible_host", "patroni_tags", "patroni_replicatefrom")
_DCS: Final = ("bootstrap", "dcs")
RENDERED: Final[dict[str, Path]] = {
    **{
        f"patroni_{key}": (*_DCS, key)
        for key in (
            *("ttl", "loop_wait", "retry_timeout", "maximum_lag_on_failover", "failsafe_mode"),
            *("primary_start_timeout", "master_start_timeout"),
        )
    },
    **{
        key: (*_DCS, key) for key in ("synchronous_mode", "synchronous_mode_strict", "synchronous_node_count")
    },
    "patroni_postgresql_use_pg_rewind": (*_DCS, "postgresql", "use_pg_rewind"),
    **{
        f"patroni_remove_data_directory_on_{key}": ("postgresql", f"remove_data_directory_on_{key}")
        for key in ("rewind_failure", "diverged_timelines")
    },
}
"""Where each variable ends up in patroni.yml."""
_PARAMETERS: Final = {
    "postgresql_parameters": (*_DCS, "postgresql", "parameters"),
    "local_postgresql_parameters": ("postgresql", "parameters"),
}
_POOL: Final[dict[str, tuple[str, JsonValue]]] = {
    "pgbouncer_max_client_conn": ("max_client_conn", 100_000),
    "pgbouncer_max_db_connections": ("max_db_connections", None),
    "pgbouncer_default_pool_size": ("default_pool_size", 100),
    "pgbouncer_query_wait_timeout": ("query_wait_timeout", 120),
    "pgbouncer_default_pool_mode": ("pool_mode", "session"),
    "pgbouncer_max_prepared_statements": ("max_prepared_statements", None),
}
"""Maps each Autobase variable to the PgBouncer setting that it controls, and to Autobase's default value.

The default is None if it does not matter in a lab.
"""
_CHECK: Final = {"inter": "inter", "fastinter": "fastinter", "fall": "fall", "rise_master": "rise"}
_CHECK_DEFAULTS: Final[dict[str, JsonValue]] = {
    "inter": "3s",
    "fastinter": "1s",
    "downinter": "3s",
    "fall": 3,
    "rise": 4,
    "timeout_check": "15s",
    "timeout_connect": "5s",
    "timeout_queue": "5s",
}
_DEFAULTS: Final[dict[Path, JsonValue]] = {
    ("sync",): "off",
    ("profile",): "default",
    ("watchdog",): True,  # Autobase loads softdog, and its watchdog mode is automatic
    ("patroni", "postgresql", "use_pg_rewind"): True,
}
_DEFAULT: Final = "Autobase's default"
_OWN_VARIABLE: Final = (
    r"^(patroni_(cluster_name|ttl|loop_wait|retry_timeout)|postgresql_(parameters|version)"
    r"|with_haproxy_load_balancing|dcs_type)\s*:"
)
_NEED_PATRONI: Final = {"synchronous_mode", "dcs_type", "with_haproxy_load_balancing"}
"""Autobase variables that imply Patroni. Names such as postgresql_version occur with any manager."""
_OTHER_MANAGERS: Final = {
    "repmgr": r"repmgr",
    "Pgpool-II": r"pgpool",
    "pg_auto_failover": r"pg_?auto_?(failover|ctl)|pgaf",
    "Pacemaker": r"pacemaker|corosync",
    "Stolon": r"stolon",
}
"""For each other cluster manager, a pattern that matches the variable and group names of its roles."""


class InventoryImporter:
    """Reads an inventory or a file of variables."""

    name = "autobase"
    rank = 40

    def fits(self, source: Source) -> bool:
        """Return whether the file has Autobase's groups or variables, or is under group_vars or host_vars."""
        text = source.text
        return bool(
            re.search(rf"^[ \t]*\[({'|'.join(GROUPS)})(:\w+)?\]", text, re.M)
            or re.search(_YAML_GROUP, re.sub(r"#.*", "", text), re.M)
            or re.search(_OWN_VARIABLE, text, re.M)
            or bool({"group_vars", "host_vars"} & set(FilePath(source.file).parts))
        )

    def read(self, source: Source, draft: Draft) -> None:
        """Import the hosts as cluster members, and the variables as settings."""
        file = FilePath(source.file).resolve()
        if any(FilePath(read).resolve() == file for read in {note.at.file for note in draft.notes}):
            return  # the file was already read with its inventory, in Ansible's order of precedence
        top = {} if is_ini(source) else file_variables(source)
        if is_ini(source) or any(_is_group(variable.value) for variable in top.values()):
            variables = _read_inventory(source, draft)
        else:
            variables = top
            _claim_by_variables(variables, source, draft)
        settings = Settings(variables, draft)
        _cluster(settings)
        _patroni(settings, source.file)
        _haproxy(settings)
        _pgbouncer(settings, At(source.file, None, ""))
        take_application(settings, ("postgresql_databases", "db"), ("postgresql_users", "name"))
        settings.leave_out_rest("used only by Autobase or Ansible")
        if "patroni" in draft.claims:
            for key, value in _DEFAULTS.items():
                draft.default(key, value, _DEFAULT)


def _is_group(value: JsonValue) -> bool:
    return isinstance(value, dict) and bool(value) and set(value) <= {"hosts", "children", "vars"}


def _claim_by_variables(variables: Variables, source: Source, draft: Draft) -> None:
    names_patroni = any(name.startswith("patroni_") for name in variables)
    if not names_patroni and _is_for_other_manager(variables, source, draft):
        return
    if names_patroni or variables.keys() & _NEED_PATRONI:
        draft.claim("patroni", 6, At(source.file, None, ""))


def _claim_by_inventory(inventory: Inventory, variables: Variables, source: Source, draft: Draft) -> None:
    at, names_patroni = At(source.file, None, ""), any("patroni" in name for name in variables)
    if not names_patroni and _is_for_other_manager([*variables, *inventory.groups], source, draft):
        return
    if names_patroni or inventory.hosts("etcd_cluster", "consul_instances"):
        draft.claim("patroni", 8, at)
    elif {"master", "postgres_cluster"} <= inventory.groups.keys():
        draft.claim("patroni", 6, at)
        draft.assume(Fact.MANAGER, "the inventory uses Autobase's group names", at)


def _is_for_other_manager(names: Collection[str], source: Source, draft: Draft) -> bool:
    """Return whether the variable or group names belong to an Ansible role for another cluster manager.

    The result is False if an earlier file indicated Patroni. Otherwise such names raise ConfigError, unless the user
    passed ``--system``.
    """
    managers = [name for name, pattern in _OTHER_MANAGERS.items() if re.search(pattern, " ".join(names))]
    if not managers or "patroni" in draft.claims:
        return False
    if draft.options.system is None:
        raise At(source.file, None, "").error(
            f"this file is for an Ansible role that deploys {managers[0]}, and only Autobase's and Pigsty's "
            "variables can be imported",
            hint="pass the files that the role writes, or choose the manager with --system",
        )
    return True


def _read_inventory(source: Source, draft: Draft) -> Variables:
    """Import the inventory's members, and return the primary's variables."""
    inventory, beside, at = Inventory(source), FilePath(source.file).parent, At(source.file, None, "")
    hosts = inventory.hosts(*_PRIMARY) | inventory.hosts("replica", "postgres_cluster")
    if not hosts:
        raise at.error(
            "has no hosts in the master, replica or postgres_cluster groups",
            hint="specify the inventory that lists your servers, or their patroni.yml files",
        )
    lowest = read_variables([beside / "roles/common/defaults/main.yml"])
    # Before Autobase 2.2, the playbooks load vars/main.yml, whose variables override the inventory's.
    highest = read_variables([beside / "vars/main.yml"])
    own = {host: lowest | inventory.variables(host) | highest for host in hosts}
    variables = next(iter(own.values()))
    _claim_by_inventory(inventory, variables, source, draft)
    for host, place in hosts.items():
        _node(Settings(own[host], draft), host, place, is_primary=host in inventory.hosts(*_PRIMARY))
    warn_if_hosts_differ(draft, own.values(), (*RENDERED, *_PARAMETERS, "patroni_cluster_name"))
    _store(inventory, Settings(variables, draft))
    for place in inventory.hosts("balancers").values():
        if not _is_stated(draft, "with_haproxy_load_balancing"):
            draft.service("haproxy", "haproxy", place)
        draft.accept(place, "a load balancer; the lab runs one HAProxy on a separate host")
    members = hosts | inventory.hosts("etcd_cluster", "consul_instances", "balancers")
    for host, place in inventory.hosts(*inventory.groups).items():
        if host not in members:
            is_archive = host in inventory.hosts("pgbackrest")
            draft.leave_out(
                place,
                "set backup=on to add a WAL archive to the lab"
                if is_archive
                else "this host is not in any of the cluster's groups",
                harmless=not is_archive,
            )
    return {name: variable for name, variable in variables.items() if name not in _HOST_VARIABLES}


def _node(settings: Settings, host: str, at: At, *, is_primary: bool) -> None:
    draft = settings.draft
    text = {
        name: str(found.value)
        for name in _HOST_VARIABLES
        if (found := settings.get(name)) and not is_jinja(found.value)
    }
    address = next(
        filter(is_address, (text.get("bind_address", ""), host, text.get("ansible_host", ""))), host
    )
    draft.expect_unique(at, f"the address {address}")
    if any(address in node.hosts and node.at.file == at.file for node in draft.nodes):
        address = host  # hosts behind one SSH address are still separate nodes
    node = draft.node(text.get("hostname") or ("" if is_address(host) else host), address, 5432, at)
    draft.server_list = at
    draft.expect_unique(at, f"the node name {node.name}")
    if is_primary:
        if any(other.role == "primary" and other is not node for other in draft.nodes):
            raise at.error(
                "defines a second primary",
                hint="keep only one host in the master group, or only one cluster per file",
            )
        node.role = "primary"
    draft.accept(at, f"the node {node.name}", key=("nodes", node.name))
    if follows := settings.known("patroni_replicatefrom"):
        take_tag(draft, node, follows.at, "replicatefrom", follows.value)
    if tags := settings.known("patroni_tags"):
        for name, value in re.findall(r"([^,=]+)=([^,]*)", str(tags.value).replace(" ", "")):
            take_tag(draft, node, tags.at, name, int(value) if value.isdecimal() else switch(value))


def _store(inventory: Inventory, settings: Settings) -> None:
    draft, kind, exists = settings.draft, settings.get("dcs_type"), settings.get("dcs_exists")
    if exists and parse_bool(exists.value):
        return
    is_consul = kind.value == "consul" if kind else not inventory.hosts("etcd_cluster")
    for host, at in inventory.hosts("consul_instances" if is_consul else "etcd_cluster").items():
        role = inventory.variables(host).get("consul_node_role")
        if is_consul and role is not None and role.value == "client":
            draft.leave_out(at, "Consul clients do not vote")
            continue
        if is_consul and kind is None and not draft.dcs:
            warn_replaced_store(draft, at, "consul")
        draft.dcs.setdefault(f"{host}:2379", at)
        draft.accept(at, "an etcd member")


def _cluster(settings: Settings) -> None:
    draft = settings.draft
    if name := settings.known("patroni_cluster_name"):
        draft.take(name.at, ("name",), cluster_name(str(name.value)))
    if version := settings.known("postgresql_version"):
        is_number = re.fullmatch(r"\d{1,2}(\.\d{1,2})?", str(version.value))
        take_version(draft, str(version.value) if is_number else None, version.at)
    if checksums := settings.known("postgresql_data_checksums"):
        draft.take(checksums.at, ("checksums",), bool(parse_bool(checksums.value)))
    if mode := settings.known("patroni_watchdog_mode"):
        take_watchdog(draft, mode.at, mode.value)
    if (kind := settings.known("dcs_type")) and kind.value != "etcd":
        warn_replaced_store(draft, kind.at, shown(kind.value))
    exists = settings.known("dcs_exists")
    if exists and parse_bool(exists.value) and (members := settings.known("patroni_etcd_hosts")):
        draft.dcs.clear()
        for member in members.items():
            draft.dcs[f"{member.below('host').value}:{member.below('port').value or 2379}"] = member.at
            draft.accept(member.at, "an etcd member")
    upstream = settings.get("patroni_standby_cluster")
    host = upstream.below("host").value if upstream else None
    if upstream and host and ("source_cluster_host" not in str(host) or settings.get("source_cluster_host")):
        warn_standby_cluster(draft, upstream.at)
    if rules := settings.known("postgresql_pg_hba"):
        take_hba(draft, [(rule.at, _rule(settings, rule)) for rule in rules.items()])


def _rule(settings: Settings, rule: Variable) -> str:
    if not isinstance(rule.value, dict):
        return str(rule.value)
    fields = (rule.below(key) for key in ("type", "database", "user", "address", "method", "options"))
    return " ".join(str(settings.filled(field).value) for field in fields if field.value)


def _patroni(settings: Settings, file: str) -> None:
    """Import the variables that Autobase renders into patroni.yml, by reusing the importer code for patroni.yml."""
    draft = settings.draft
    values = {path: variable for name, path in RENDERED.items() if (variable := settings.get(name))}
    for name, path in _PARAMETERS.items():
        parameters = settings.known(name)
        if not parameters:
            continue
        for entry in parameters.items():
            if not isinstance(entry.value, dict) or "option" not in entry.value:
                raise entry.at.error("must be {option: NAME, value: VALUE}")
            option = str(entry.value["option"])
            at = replace(entry.at, key=f"{name}.{option}")
            values[(*path, option)] = replace(settings.filled(entry.below("value")), at=at)
    if slots := settings.known("patroni_slots"):
        for slot in slots.items():
            values[(*_DCS, "slots", str(slot.below("slot").value))] = slot
    if (*_DCS, "synchronous_mode") not in values:
        for key, default in (("synchronous_mode_strict", "off"), ("synchronous_node_count", "1")):
            if (stated := values.get((*_DCS, key))) and shown(switch(stated.value)) != default:
                draft.warn(
                    stated.at,
                    f"{key} is ignored because synchronous_mode is not set in the same place",
                    about_sync=True,
                )
    walk = RenderedWalk(values, draft, file)
    dynamic(walk, *_DCS, local=walk.mapping("postgresql"))
    local_section(walk)


def _is_stated(draft: Draft, name: str) -> bool:
    """Return whether a file that was read earlier set a variable."""
    return any(note.at.key.endswith(name) for note in draft.notes)


def _service(settings: Settings, name: str, kind: str) -> bool:
    """Add or remove a service according to the boolean variable ``name``. Return whether the cluster has it."""
    draft = settings.draft
    if wanted := settings.known(name):
        service = draft.service(kind, kind, wanted.at)
        if not parse_bool(wanted.value):
            del draft.services[service]
            draft.defaults = {key: value for key, value in draft.defaults.items() if key[0] != kind}
        draft.accept(
            wanted.at, f"services: {'one' if service in draft.services else 'no'} {kind}", key=("services",)
        )
    return any(known == kind for known, _ in draft.services.values())


def _haproxy(settings: Settings) -> None:
    draft = settings.draft
    if _service(settings, "with_haproxy_load_balancing", "haproxy"):
        for key, value in _CHECK_DEFAULTS.items():
            draft.default(("haproxy", key), value, _DEFAULT)
    if timeouts := settings.known("haproxy_timeout"):
        for key, timeout in timeouts.mapping().items():
            draft.take(timeout.at, ("haproxy", f"timeout_{key}"), settings.filled(timeout).value)
    checks = settings.known("haproxy_default_server")
    for key, check in checks.mapping().items() if checks else ():
        if key in _CHECK:
            draft.take(check.at, ("haproxy", _CHECK[key]), _number(check.value))
        elif key == "on_marked_down":
            draft.take(check.at, ("haproxy", "shutdown_sessions"), check.value == "shutdown-sessions")
        else:
            draft.leave_out(check.at, "the lab's HAProxy does not support this setting")
    if (limits := settings.known("haproxy_maxconn")) and (limit := limits.below("global")).value is not None:
        draft.take(limit.at, ("haproxy", "maxconn"), _number(limit.value))


def _pgbouncer(settings: Settings, file: At) -> None:
    draft = settings.draft
    if "patroni" in draft.claims and not _is_stated(draft, "pgbouncer_install"):
        draft.service("pgbouncer", "pgbouncer", file)
    if not _service(settings, "pgbouncer_install", "pgbouncer"):
        return
    if (balancing := settings.get("with_haproxy_load_balancing")) and parse_bool(balancing.value) is False:
        draft.warn(
            balancing.at,
            "your cluster has no HAProxy, but the lab adds one so that PgBouncer can reach the primary",
            replaces="routing",
        )
    for name, (key, default) in _POOL.items():
        if stated := settings.known(name):
            draft.take(stated.at, ("pgbouncer", key), _number(stated.value))
        elif default is not None:
            draft.default(("pgbouncer", key), default, _DEFAULT)
    pgbouncer_defaults(draft)


def _number(value: JsonValue) -> JsonValue:
    return int(value) if isinstance(value, str) and value.isdecimal() else value
