"""Imports pg_hba.conf, and checks whether the user's rules admit the cluster's own connections, such as replication.

A lab appends rules that admit its entire network. Those rules would hide a mistake in the user's rules, so a
needed connection that only the lab admits is reported.

Source: PostgreSQL manual, "The pg_hba.conf File".
"""

from __future__ import annotations

import contextlib
import os
import re
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Final

from outlast._internal.base.config.importers.base import At, Source, shown
from outlast._internal.base.wording import joined
from outlast._internal.deployment.formats.addresses import is_address
from outlast._internal.deployment.formats.hba import (
    PASSWORD_METHODS,
    REPLICATION,
    TYPES,
    HbaRule,
    hba_lines,
    parse_rule,
)
from outlast._internal.postgres.servers.access import REPLICATOR
from outlast._internal.translate.draft import Draft, DraftNode
from outlast._internal.translate.postgres import TLS_ON, take_hba
from outlast._internal.translate.records import HbaRules, NeededLogin
from outlast._internal.translate.topology import nodes_on

_ADDED: Final = "the lab adds rules that admit all of its nodes and clients"

_Rules = Sequence[tuple[At, HbaRule]]


class HbaImporter:
    """Reads a pg_hba.conf."""

    name = "pg_hba"
    rank = 85

    def fits(self, source: Source) -> bool:
        """Return whether the file is named pg_hba.conf or starts with a rule. A pooler's files are excluded."""
        if re.search("pool|bouncer", source.name):
            return False
        words = next((line.split() for _, line in hba_lines(source.text)), [])
        is_rule = len(words) > 3 and words[0] in TYPES and "=" not in words[1]
        return source.name == "pg_hba.conf" or is_rule

    def read(self, source: Source, draft: Draft) -> None:
        """Import the rules for the node whose configuration is closest to ``source`` in the directory tree.

        If several nodes are equally near, the rules are assigned to none of them.
        """
        lines = [(At(source.file, number, "pg_hba"), line) for number, line in hba_lines(source.text)]
        users = (login.user for login in draft.logins if login.database == REPLICATION)
        take_hba(draft, lines, next(users, None) or REPLICATOR)
        draft.hba.append(HbaRules(At(source.file, None, ""), lines, _owner(draft, source.file)))


def _owner(draft: Draft, file: str) -> str | None:
    shared = {
        node.name: len(os.path.commonpath([os.path.realpath(file), os.path.realpath(node.at.file)]))
        for node in draft.nodes
    }
    closest = [name for name, length in shared.items() if length == max(shared.values())]
    return closest[0] if len(closest) == 1 else None


def compare_hba(draft: Draft, at: At) -> None:
    """Record the connections that the lab admits but the user's pg_hba rules do not.

    Args:
        at: The location to report if the files have no rules.
    """
    if not draft.hba:
        # Some images, operators and playbooks generate suitable rules themselves, and their importers record no
        # logins. Missing rules are therefore harmless if no logins were recorded.
        is_settled = not draft.logins or draft.is_set("postgresql", "pg_hba")
        lab = _ADDED if is_settled else f"{_ADDED}; import your pg_hba.conf too"
        draft.differ(at, "the files do not hold the servers' pg_hba rules", lab, harmless=is_settled)
        return
    logins = list(dict.fromkeys(draft.logins))
    if not any(login.database == REPLICATION for login in logins):
        logins.append(NeededLogin(REPLICATION, REPLICATION, None))
    first = draft.hba[0]
    for stated in draft.hba:
        rules = list(_parsed(draft, stated))
        # If only one server's rules are known, they are assumed to apply to all servers.
        server = stated.node if len(draft.hba) > 1 else None
        for login in logins:
            if None in (server, login.node) or server == login.node:
                _check_login(draft, stated.at, rules, login, server)
        if not (clients := _client_rules(draft, rules)) or all(rule.method == "reject" for rule in clients):
            draft.differ(stated.at, "no pg_hba rule admits clients from other hosts", _ADDED)
        for host in filter(is_address, draft.proxy_hosts):
            if all(rule.covers_address(host) is False for rule in clients):
                draft.differ(
                    stated.at, f"no pg_hba rule admits clients from HAProxy's address, {host}", _ADDED
                )
        if [line for _, line in stated.lines] != [line for _, line in first.lines]:
            is_alike = clients == _client_rules(draft, list(_parsed(draft, first)))
            yours = f"the pg_hba rules differ from those in {first.at.file}"
            draft.differ(
                stated.at, yours, "every node in the lab gets the rules of all files", harmless=is_alike
            )
        _excuse_checked(draft, rules)
    draft.differ(first.at, "pg_hba", _ADDED, harmless=True)


def _parsed(draft: Draft, stated: HbaRules) -> Iterator[tuple[At, HbaRule]]:
    """Yield the rules that fit the cluster's TLS setting. Skip unparsable rules; other code reports them."""
    for at, line in stated.lines:
        with contextlib.suppress(ValueError):
            rule = parse_rule(line)
            if rule and rule.kind not in (
                "hostgssenc",
                "hostnossl" if TLS_ON in draft.supplied else "hostssl",
            ):
                yield at, rule


def _check_login(draft: Draft, at: At, rules: _Rules, login: NeededLogin, server: str | None) -> None:
    fitting = [rule for _, rule in rules if _applies(rule, login)]
    if not login.has_password:
        asking = set(PASSWORD_METHODS) - {"trust"}
        fitting = [replace(rule, method="reject") if rule.method in asking else rule for rule in fitting]
    if login.origin == "socket":
        is_admitted = bool(fitting) and fitting[0].method in (*PASSWORD_METHODS, "peer", "ident")
        refused = [] if is_admitted else ["the Unix socket"]
    elif login.origin == "loopback":
        first = next((rule for rule in fitting if _has_loopback(rule)), None)
        refused = [] if first and first.method in PASSWORD_METHODS else ["localhost"]
    else:
        is_own = login.origin == "own address"
        sources = [node for node in draft.nodes if server is None or (node.name == server) == is_own]
        refused = [
            node.name for node in sources if not _admits(draft, fitting, node, len(sources), is_own=is_own)
        ]
    if refused:
        role = f" as {shown(login.user)}" if login.user else ""
        role += "" if login.has_password else " without a password"
        draft.differ(
            at, f"no pg_hba rule is known to admit {login.purpose}{role} from {joined(refused)}", _ADDED
        )


def _applies(rule: HbaRule, login: NeededLogin) -> bool:
    # If the user is unknown, accept any user that the rule names.
    users = [login.user] if login.user else [*rule.users, ""]
    has_login = any(rule.covers_login(login.database, user) for user in users)
    return has_login and (rule.kind == "local") == (login.origin == "socket")


def _admits(draft: Draft, rules: Sequence[HbaRule], node: DraftNode, count: int, *, is_own: bool) -> bool:
    """Return whether the first rule that matches a node accepts its password.

    If the user's files do not give the node's address, the match with an IPv4 range is guessed. A rule that does not
    accept passwords is assumed to match. Any other rule is assumed to match if its range and the earlier ranges
    together hold at least ``count`` addresses, one for each node that connects.
    """
    room = 0
    for rule in rules:
        if isinstance(rule.address, str):
            matches = rule.address in ("all", "samenet", "samehost" if is_own else "all") or (
                any(host.endswith(rule.address) for host in node.hosts)
                if rule.address.startswith(".")
                else node in nodes_on(draft, rule.address)
            )
        elif node.endpoint and ":" in node.endpoint[0]:
            matches = bool(rule.covers_address(node.endpoint[0]))
        elif node.address is not None:
            matches = bool(rule.covers_address(node.address))
        elif node in nodes_on(draft, "localhost") and _has_loopback(rule):
            matches = True
        elif rule.address.version == 4 and not rule.address.is_loopback:
            room += rule.address.num_addresses
            matches = room >= count or rule.method not in PASSWORD_METHODS
        else:
            matches = False
        if matches:
            return rule.method in PASSWORD_METHODS
    return False


def _has_loopback(rule: HbaRule) -> bool:
    return rule.address in ("samehost", "samenet", "localhost") or bool(rule.covers_address("127.0.0.1"))


def _client_rules(draft: Draft, rules: _Rules) -> list[HbaRule]:
    """Return the rules for ordinary connections from hosts other than the nodes."""
    own = {f"{node.address}/32" for node in draft.nodes} | {
        host for node in draft.nodes for host in node.hosts
    }
    return [
        rule
        for _, rule in rules
        if not rule.is_local and rule.databases != [REPLICATION] and str(rule.address) not in own
    ]


def _excuse_checked(draft: Draft, rules: _Rules) -> None:
    """Mark the omission of a rule as harmless if the rule cannot affect a remote application's connections.

    That covers local rules, replication rules, and all rules after the last one that admits clients. The effect on
    the nodes' own connections has already been checked by ``_check_login``.
    """
    checked = {
        at
        for index, (at, rule) in enumerate(rules)
        if rule.is_local
        or rule.databases == [REPLICATION]
        or all(later.method == "reject" for later in _client_rules(draft, rules[index:]))
    }
    draft.notes[:] = [replace(note, harmless=True) if note.at in checked else note for note in draft.notes]
