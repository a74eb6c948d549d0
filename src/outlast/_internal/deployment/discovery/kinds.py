"""Recognises the format of a file, mainly by its content.

The file does not have to parse, because files with syntax errors must be reviewed too.
"""

from __future__ import annotations

import json
import re
from typing import Final

from outlast._internal.base.config.formats.cache import parsed_once
from outlast._internal.base.config.formats.templates import placeholder_in
from outlast._internal.deployment.discovery.file_names import kind_by_name
from outlast._internal.deployment.hosts import FORMATION_FILE

MANAGER_KINDS: Final = ("patroni", "pg_autoctl", "repmgr", "pgpool")
STORE_KINDS: Final = ("etcd", "consul", "zookeeper")
PATRONI_FRAGMENT: Final = "patroni fragment"
"""Patroni can merge a directory's files into one configuration. Every such file except the first has this kind."""
_YAML_KEYWORDS: Final = (
    "scope: restapi bootstrap: data_dir loop_wait retry_timeout synchronous_ failsafe_mode maximum_lag pause: "
    "trigger-key -urls initial-cluster _join bootstrap_expect bind_addr services: PATRONI_ nodename"
)
_OTHER_KEYWORDS: Final = (
    "conninfo backend_ vrrp_ [pgbouncer] ETCD_ clientPort tickTime wal_ shared_ standby ExecStart net.ipv vm. kernel. "
    "replication scram-sha httpchk pgsql default-server default_backend maxconn :5432 :6432 [pg_autoctl]"
)
_KEYWORDS: Final = {
    True: _YAML_KEYWORDS.encode().split(),
    False: f"{_YAML_KEYWORDS} {_OTHER_KEYWORDS}".encode().split(),
}
"""The keywords to look for, keyed by whether the file's name has a YAML or JSON suffix."""

_PATRONI_SECTIONS: Final = frozenset({"bootstrap", "postgresql", "restapi"})
_PATRONI_STORES: Final = frozenset(
    {"etcd", "etcd3", "consul", "zookeeper", "exhibitor", "raft", "kubernetes"}
)
_PATRONI_INNER_KEY: Final = re.compile(
    r"""\b(data_dir|connect_address|listen|dcs|bin_dir|pg_hba)["']?[ \t]*:"""
)
_DYNAMIC_KEYS: Final = re.compile(
    r"ttl|loop_wait|retry_timeout|maximum_lag_on_\w+|(primary|master)_st\w+_timeout|synchronous_(mode\w*|node_count)"
    r"|failsafe_mode|check_timeline|max_timelines_history|member_slots_ttl|standby_cluster|(ignore_)?slots|pause"
    r"|postgresql|primary_race_backoff|synchronous_cross_site|manage_synchronized_standby_slots"
)
_COMMON_KEYS: Final = frozenset({"ttl", "retry_timeout", "slots", "pause", "postgresql"})
"""Patroni's dynamic settings whose names other programs use too, so one alone does not identify a file."""
_FOREIGN_KEY: Final = re.compile(
    r"(ansible|patroni|postgresql)_\w+|apiVersion|replicaCount|image|tasks|all|system|nodes|timeline|workload|verdict"
)
"""Matches a top-level key which shows that a file belongs to Ansible, Kubernetes, Helm or Outlast itself.

Such a file is not Patroni's configuration, even if it also contains Patroni's keys.
"""
_ETCD_OPTION: Final = r"(initial.cluster|listen.(client|peer).urls|advertise.client.urls|election.timeout)"
_CONSUL_OPTION: Final = r"(retry_join|start_join|bootstrap_expect|bind_addr)"
_PROGRAM: Final = (
    r"(patroni(ctl)?|repmgrd?|pgpool(2|-II)?|haproxy|pgbouncer|keepalived|vip-manager|etcd|consul|zookeeper"
    r"|zkServer\.sh|postgres(ql)?|postmaster|pg_ctl(cluster)?|pg_autoctl)"
)
_LINE_PATTERNS: Final = {
    "keepalived": (r"vrrp_instance\s",),
    "pgbouncer": (
        r"\[pgbouncer\]",
        r"\[databases\]|(listen_|auth_|pool_mode|max_client_conn)\w*[ \t]*=|%include",
    ),
    "pg_autoctl": (r"\[pg_autoctl\]", r"role[ \t]*="),
    "repmgr": (r"conninfo[ \t]*[=']", r"node_(id|name)\b"),
    "pgpool": (r"(backend_hostname\d+|backend_clustering_mode|num_init_children|sr_check_period)[ \t]*=",),
    "haproxy": (
        r"(listen|backend|frontend)[ \t]+[\w\"'][^;{\n]*$",
        r"(server|server-template|bind|default_backend)[ \t]+[^=;\n][^;\n]*$",
    ),
    "zookeeper": (r"(clientPort|tickTime) *=",),
    "consul": (rf"{_CONSUL_OPTION} *=",),
    "etcd": (rf"(?i:(export )?ETCD_{_ETCD_OPTION} *=|\w+=.*--{_ETCD_OPTION})",),
    "variables": (r"(export )?PATRONI_\w+=",),
    "postgresql": (
        r"(wal_level|max_wal_senders|shared_buffers|hot_standby|primary_conninfo|standby_mode"
        r"|synchronous_(standby_names|commit)|shared_preload_libraries)[ \t]*=",
    ),
}
"""The patterns that identify each format. Every pattern of a format must match the start of a line in the file."""
_BY_LINES: Final = {
    kind: [re.compile(rf"(?m)^[ \t]*(?:{pattern})") for pattern in patterns]
    for kind, patterns in _LINE_PATTERNS.items()
}
_BY_NAME: Final = {
    "repmgr": r"(conninfo|node_id|node_name)\b",
    "pgbouncer": r"\[(pgbouncer|databases)\]",
    "haproxy": r"(global|defaults|listen|backend|frontend)\b",
    "postgresql": r"[\w.]+[ \t]*[=']",
    "zookeeper": r"(?i:clientPort|server\.\d)",
    "pg_hba": r"(local|host\w*|include\w*)\s",
}
"""Weaker patterns for a file that has a format's usual name. One matching line then confirms the format."""
_HBA_RULE: Final = re.compile(
    r"(local|host(ssl|nossl|gssenc|nogssenc)?)([ \t]+\S+){2,4}[ \t]+(trust|reject|md5|password|scram-sha-256|peer"
    r"|ident|cert|gss|ldap|pam|radius)\b"
)


def has_keyword(name: str, head: bytes) -> bool:
    """Return whether the start of a file suggests a known format. This is much faster than ``kind_of``."""
    if b"apiVersion:" in head and b"PATRONI_" not in head:
        return False
    return any(map(head.__contains__, _KEYWORDS[name.endswith((".yml", ".yaml", ".json"))]))


@parsed_once
def kind_of(path: str, code: str) -> str:
    """Return the format of a file, or "" for any other file.

    The format ``variables`` means a file of ``PATRONI_*`` variables. The format ``patronictl`` means the output of
    ``patronictl show-config``, and ``formation`` that of ``pg_autoctl show settings --json``.

    Args:
        code: The file's text without comments.
    """
    name = path.rpartition("/")[2].lower()
    code = code.replace(
        "\u00a0", " "
    )  # A file with no-break spaces must be recognised, so that they are reported.
    keys = top_keys(code)
    if kind := _kind_by_keys(name, keys, code):
        return kind
    # Do not search other YAML or JSON line by line, because a playbook or a manifest may embed a file of any
    # format.
    if re.search(r"\.(ya?ml|json)\b", name) or "apiVersion" in keys:
        return ""
    if re.search(r"(?m)^\[Service\]", code):
        return "unit" if name.endswith(".service") and _runs_program(name, code) else ""
    for kind, patterns in _BY_LINES.items():
        if all(pattern.search(code) for pattern in patterns):
            return kind
    usual = "postgresql" if name == "recovery.conf" else kind_by_name(path)
    if usual in _BY_NAME and re.search(rf"(?m)^[ \t]*{_BY_NAME[usual]}", code):
        return usual
    start = code.lstrip()
    if _HBA_RULE.match(start) and not re.search("pool|bouncer", name):
        return "pg_hba"
    if re.match(r"(net|vm|kernel|fs)\.[\w.]+ *=", start):
        return "sysctl"
    return "hosts" if "hosts" in name and re.match(r"\d+(\.\d+){3}[ \t]+[\w.-]+(\s|$)", start) else ""


def top_keys(code: str) -> set[str]:
    """Return the keys at the top level of YAML or JSON."""
    if re.match(r'\s*\{\s*"', code):
        try:
            return set(json.loads(code))
        except ValueError, RecursionError:
            return set(re.findall(r'"([\w-]+)"\s*:', code))
    keys = re.findall(r"""(?m)^( *)["']?([\w-]+)["']?[ \t]*:(?!\S)""", code)
    is_list = re.match(r"\s*(---\s+)?- ", code)
    indent = min((len(spaces) for spaces, _ in keys), default=0)
    return set() if is_list else {key for spaces, key in keys if len(spaces) == indent}


def _kind_by_keys(name: str, keys: set[str], code: str) -> str:
    if name == FORMATION_FILE or keys == {"formation", "primary", "nodes"}:
        return "formation"
    if any(map(_FOREIGN_KEY.fullmatch, keys)):
        return ""
    if "services" in keys and re.search(r"\b(image|build|extends)[\"']?:", code):
        # A script that generates a Compose file contains these keys too, so also require a YAML name or pure YAML.
        return "compose" if re.search(r"\.ya?ml\b", name) or is_only_yaml(code) else ""
    if keys and re.search(r"compose.*\.ya?ml$", name):
        return "compose"
    # Test for Consul before Patroni, because both have the keys bootstrap and data_dir.
    if any(re.fullmatch(_CONSUL_OPTION, key) for key in keys):
        return "consul"
    if _is_patronis(name, keys, code):
        return "patroni"
    if _is_dynamic(keys):
        return "patronictl"
    if "trigger-key" in keys:
        return "vip-manager"
    return "etcd" if any(re.fullmatch(_ETCD_OPTION, key) and "-" in key for key in keys) else ""


def _is_patronis(name: str, keys: set[str], code: str) -> bool:
    sections = keys & _PATRONI_SECTIONS
    if sections == {"postgresql"} and not keys & _PATRONI_STORES and "patroni" not in name:
        # An application's configuration may also have a postgresql section, with a host and a port. Therefore
        # require a scope, and one of Patroni's own keys inside the section.
        section = re.search(r"(?ms)^postgresql:.*?(?=^\w|\Z)", code)
        return "scope" in keys and _PATRONI_INNER_KEY.search(section[0] if section else code) is not None
    if {"scope", "name"} <= keys and (sections or keys & _PATRONI_STORES or "patroni" in name):
        return True
    has_enough = (
        len(sections) > 1 or "bootstrap" in sections or (sections and keys & {"scope", *_PATRONI_STORES})
    )
    return bool(has_enough) and _PATRONI_INNER_KEY.search(code) is not None


def _is_dynamic(keys: set[str]) -> bool:
    dynamic = set(filter(_DYNAMIC_KEYS.fullmatch, keys))
    if dynamic == keys:
        return bool(dynamic - _COMMON_KEYS) or len(dynamic) > 1
    return "loop_wait" in dynamic and len(dynamic) > 1 and not keys & {"scope", "bootstrap", "restapi"}


def _runs_program(name: str, code: str) -> bool:
    is_named = re.fullmatch(rf"(?i)(.*[_-])?{_PROGRAM}([-_.@]?\d.*|@.*)?\.service", name)
    return bool(is_named or re.search(rf"(?m)^[ \t]*ExecStart *=(.*[/'\"]|\W*){_PROGRAM}(?![\w/.-])", code))


@parsed_once
def is_unrendered(kind: str, code: str) -> bool:
    """Return whether a file has placeholders that its program does not fill in itself."""
    return kind != "compose" and placeholder_in(re.sub(r"\{\{ *Get.*", "", code)) is not None


def is_only_yaml(code: str) -> bool:
    """Return whether a text starts like JSON, or every unindented line is a YAML key or ``---``.

    This tells a configuration file from notes that quote some settings.
    """
    return code.lstrip().startswith("{") or not re.search(r"(?m)^(?!---|[\w-]+:(\s|$))\S", code)
