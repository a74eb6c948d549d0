"""Checks the user's pg_hba.conf rules: whether PostgreSQL can load them, and whether they lock the lab out.

PostgreSQL only parses the file in a running server, so the checks are done here.
Source: PostgreSQL manual, "The pg_hba.conf File".
"""

from __future__ import annotations

import ipaddress
import re
from dataclasses import dataclass
from typing import Final

from outlast.config.cluster import ClusterSpec
from outlast.config.importers.base import shown
from outlast.plugins.postgres.section import POSTGRESQL
from outlast.plugins.postgres.servers.access import REPLICATOR, SUPERUSER

_TYPES: Final = ("local", "host", "hostssl", "hostnossl", "hostgssenc", "hostnogssenc")
PASSWORD_METHODS: Final = ("trust", "scram-sha-256", "md5", "password")
_METHOD_OPTIONS: Final = {
    **dict.fromkeys((*PASSWORD_METHODS, "reject"), ""),
    **dict.fromkeys(("ident", "peer", "cert"), "map"),
    "gss": "map|include_realm|krb_realm",
    "pam": "pamservice|pam_use_hostname",
    "ldap": r"ldap\w+",
    "radius": r"radius\w+",
    "oauth": r"map|issuer|scope|validator[\w.]*|delegate_ident_mapping",
}
_REQUIRED_OPTIONS: Final = {
    "ldap": "ldap(basedn|prefix|suffix|url)",
    "radius": "radiussecrets",
    "oauth": "issuer",
}
_FIELD: Final = re.compile(r'#.*|(?:"[^"]*"?|,\s*|[^\s"#])+')

Network = ipaddress.IPv4Network | ipaddress.IPv6Network


@dataclass(frozen=True, slots=True)
class HbaRule:
    """A parsed rule. ``address`` is a network, a keyword or a host name, or "" for a local rule."""

    kind: str
    databases: list[str]
    users: list[str]
    address: Network | str
    method: str


def rule_error(line: str) -> str | None:
    """Return why PostgreSQL cannot load a line of pg_hba.conf, or None if it can."""
    try:
        _parse_rule(line)
    except ValueError as error:
        return str(error)
    return None


def refused_rules(spec: ClusterSpec) -> str | None:
    """Return why a cluster cannot start with its pg_hba rules, or None."""
    rules = {}
    for line in POSTGRESQL.of(spec).pg_hba:
        if error := rule_error(line):
            return f"postgresql.pg_hba: PostgreSQL cannot load the rule {shown(line)}: {error}"
        if rule := _parse_rule(line):
            rules[line] = rule
    for database, user in (("postgres", SUPERUSER), ("replication", REPLICATOR)):
        for node in spec.nodes:
            matching = (
                line for line, rule in rules.items() if _matches(rule, spec, database, user, node.address)
            )
            first = next(matching, None)
            if first is not None and rules[first].method not in PASSWORD_METHODS:
                return (
                    f"postgresql.pg_hba: the rule {shown(first)} locks out the lab's role {user}, which logs in "
                    f"with a password; remove it, or put a rule for {user} before it"
                )
    return None


def _matches(rule: HbaRule, spec: ClusterSpec, database: str, user: str, address: str) -> bool:
    if rule.kind not in ("host", "hostnogssenc", "hostssl" if spec.tls else "hostnossl"):
        return False
    has_database = database in rule.databases or (database != "replication" and "all" in rule.databases)
    if isinstance(rule.address, str):
        has_address = rule.address in ("all", "samenet")
    else:
        has_address = bool(address) and ipaddress.ip_address(address) in rule.address
    return has_database and has_address and bool({user, "all"} & set(rule.users))


def _parse_rule(line: str) -> HbaRule | None:
    """Return a line's rule, or None if it has none. Raises ValueError."""
    fields = [field for field in _FIELD.findall(line) if not field.startswith("#")]
    if not fields or (fields[0] == "include_if_exists" and len(fields) == 2):
        return None
    kind = fields.pop(0)
    if kind not in _TYPES:
        raise ValueError(f"a rule must start with one of: {', '.join(_TYPES)}")
    if len(fields) < (3 if kind == "local" else 4):
        raise ValueError(
            f"the rule must specify a database, a user{'' if kind == 'local' else ', an address'} and a method"
        )
    databases, users = _names(fields.pop(0)), _names(fields.pop(0))
    address = "" if kind == "local" else _address(fields)
    method = fields.pop(0).strip('"') if fields else ""
    _check_method(kind, method, fields)
    return HbaRule(kind, databases, users, address, method)


def _names(field: str) -> list[str]:
    names = [name.strip() for name in field.split(",")]
    if file := next((name for name in names if name.startswith("@") and name[1:2] not in ("", "/")), None):
        raise ValueError(f"the file {shown(file[1:])} does not exist in the lab")
    return [name.strip('"') for name in names]


def _address(fields: list[str]) -> Network | str:
    """Remove the address from ``fields`` and return it. A netmask in a separate field is removed as well."""
    text = fields.pop(0).strip('"')
    host, slash, bits = text.partition("/")
    if "," in text:
        raise ValueError("a rule can have only one address")
    try:
        address = ipaddress.ip_address(host.partition("%")[0])
    except ValueError:
        if slash:
            raise ValueError(f"{shown(host)} is not an IP address, so it cannot have a mask") from None
        return text
    try:
        if slash:
            return ipaddress.ip_network(f"{address}/{int(bits)}", strict=False)
        mask = type(address)(fields.pop(0))
        return ipaddress.ip_network(f"{address}/{int(mask).bit_count()}", strict=False)
    except ValueError:
        raise ValueError(f"{host} needs a valid mask, such as /{address.max_prefixlen}") from None


def _check_method(kind: str, method: str, options: list[str]) -> None:
    if method not in _METHOD_OPTIONS:
        raise ValueError(f"{shown(method) or 'the last field'} is not an authentication method")
    only_for = {"peer": ("local",), "cert": ("hostssl",), "gss": _TYPES[1:]}.get(method, _TYPES)
    if kind not in only_for:
        raise ValueError(f"the method {method} does not work in a {kind} rule")
    allowed = _METHOD_OPTIONS[method] + ("|clientcert|clientname" if kind == "hostssl" else "")
    names = [option.strip('"').partition("=")[0] for option in options]
    for option, name in zip(options, names, strict=True):
        if "=" not in option or not re.fullmatch(allowed, name):
            raise ValueError(f"{shown(name)} is not an option of the method {method} in a {kind} rule")
    required = _REQUIRED_OPTIONS.get(method)
    if required and not any(re.fullmatch(required, name) for name in names):
        raise ValueError(f"required options are missing for the method {method}")
