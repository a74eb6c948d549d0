"""Checks the user's pg_hba.conf rules: whether PostgreSQL can load them, and whether they lock out the lab's roles.

Outlast checks the rules itself, because PostgreSQL can check them only in a running server.
"""

from __future__ import annotations

from typing import Final

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.base.config.importers.base import shown
from outlast._internal.deployment.formats.hba import (
    PASSWORD_METHODS,
    REPLICATION,
    HbaRule,
    include_of,
    parse_rule,
)
from outlast._internal.postgres.section import POSTGRESQL
from outlast._internal.postgres.servers.access import REPLICATOR, SUPERUSER

_NOT_ON_LINUX: Final = ("sspi", "bsd")


def rule_error(line: str) -> str | None:
    """Return why a lab's PostgreSQL cannot load a line of pg_hba.conf, or None if it can."""
    try:
        rule = parse_rule(line)
    except ValueError as error:
        return str(error)
    if rule and rule.method in _NOT_ON_LINUX:
        return f"{rule.method} is not an authentication method on Linux"
    files = [name for name in rule.name_files if not name.startswith("/")] if rule else []
    if (include := include_of(line)) and include[0] != "include_if_exists":
        files.append(include[1])
    return f"the file {shown(files[0])} does not exist in the lab" if files else None


def refused_rules(spec: ClusterSpec) -> str | None:
    """Return why a cluster cannot start with its pg_hba rules, or None."""
    rules = {}
    for line in POSTGRESQL.of(spec).pg_hba:
        if error := rule_error(line):
            return f"postgresql.pg_hba: PostgreSQL cannot load the rule {shown(line)}: {error}"
        if rule := parse_rule(line):
            rules[line] = rule
    for database, user in (("postgres", SUPERUSER), (REPLICATION, REPLICATOR)):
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
    has_address = rule.address == "samenet" or rule.covers_address(address)
    return bool(has_address and rule.covers_login(database, user))
