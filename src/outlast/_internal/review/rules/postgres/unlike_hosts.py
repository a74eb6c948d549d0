"""Rules that compare the database hosts with each other.

They find differences that drills miss, for example because only clients that the lab does not run are affected.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import product
from typing import Final

from outlast._internal.deployment.formats.hba import REPLICATION, HbaRule
from outlast._internal.deployment.formats.pgbouncer import secret_form
from outlast._internal.deployment.formats.settings import FileSetting
from outlast._internal.deployment.model.admission import parse_hba, refusal, with_distinct_hba
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.model.pgbouncer import PgbouncerConfig
from outlast._internal.review.rule import Problem, ReviewRule, RuleExample

_DROP_IN: Final = "etc/systemd/system/pgbouncer.service.d/restart.conf"
_RESTARTS: Final = "[Service]\nRestart=on-failure"
_ANY_ADDRESS: Final = "203.0.113.1"


def _local_poolers(deployment: Deployment) -> list[PgbouncerConfig]:
    """Return the PgBouncers that serve only the node on their own host, if that node can become the primary."""
    if not deployment.stack.is_by_host:
        return []
    ports = {node.parameters.host: node.port for node in deployment.nodes if node.may_lead}

    def is_local(pooler: PgbouncerConfig) -> bool:
        return all(
            database.port == ports[pooler.host_name]
            and (database.host[:1] in ("", "/") or deployment.addresses.machine(database.host) == "localhost")
            for database in pooler.databases.values()
        )

    return [
        pooler
        for pooler in deployment.pgbouncer
        if pooler.host_name in ports and pooler.is_complete and pooler.databases and is_local(pooler)
    ]


def _is_restarted(pooler: PgbouncerConfig) -> bool:
    restart = pooler.service.unit.get("Restart", "no") if pooler.service else "no"
    return restart not in ("no", "on-success", "on-watchdog")


@ReviewRule(
    name="pgbouncer-restart-differs",
    title="PgBouncer is restarted on only some database hosts",
    severity="error",
    summary="No unit restarts PgBouncer on {host}, unlike on {other}",
    consequence="If it crashes while {host} is the primary, writes stop until an operator starts it.",
    correction="Give its unit Restart=on-failure on every host.",
    rollout="Then run systemctl daemon-reload.",
    source="systemd.service(5), Restart=",
    example=RuleExample(
        cluster="by host",
        files=f"db3/{_DROP_IN}",
        bad="[Service]\nRestart=no",
        good=_RESTARTS,
        given=[(f"db1/{_DROP_IN}", "", _RESTARTS), (f"db2/{_DROP_IN}", "", _RESTARTS)],
    ),
    compares_files=True,
    settled_by="pgbouncer-kill",
)
def check_restarts(deployment: Deployment) -> Iterator[Problem]:
    """Report a host on which systemd does not restart PgBouncer, if systemd does restart it on another host.

    Nothing is reported if no host restarts PgBouncer. The pgbouncer-kill drill of ``outlast assess`` finds that
    case.
    """
    poolers = _local_poolers(deployment)
    restarted = [pooler for pooler in poolers if _is_restarted(pooler)]
    for pooler in poolers:
        if restarted and pooler not in restarted:
            yield Problem(pooler.settings.root, {"host": pooler.host_name, "other": restarted[0].host_name})


@ReviewRule(
    name="pgbouncer-entries-differ",
    title="The database hosts' PgBouncers admit different clients",
    severity="error",
    summary="This file {problem} {entry}, unlike that of {other}",
    consequence="Clients that rely on that entry are refused on one of these hosts, once it is the primary.",
    correction="Give every host the same databases and users.",
    source='pgbouncer(5), "Section [databases]" and auth_file',
    example=RuleExample(
        cluster="by host",
        files="db3/etc/pgbouncer/userlist.txt",
        bad='"app" "an-old-password"',
        good='"app" "example-app"',
    ),
    compares_files=True,
)
def check_entries(deployment: Deployment) -> Iterator[Problem]:
    """Report PgBouncers whose databases or users differ between hosts. Only a file's first difference is reported."""
    problems: dict[str, Problem] = {}
    poolers = _local_poolers(deployment)
    distinct: dict[object, PgbouncerConfig] = {}
    for pooler in poolers:
        distinct.setdefault((tuple(pooler.databases), tuple(pooler.listed_users.items())), pooler)
    for pooler, other in product(poolers, distinct.values()):
        for at, problem, entry in _differences(pooler, other):
            words = {"problem": problem, "entry": entry, "other": other.host_name}
            problems.setdefault(at.file, Problem(at, words, unless_reported=[at]))
    yield from problems.values()


def _differences(pooler: PgbouncerConfig, other: PgbouncerConfig) -> Iterator[tuple[FileSetting, str, str]]:
    """Yield each database or user of ``other`` that ``pooler`` cannot serve, and each user whose password differs.

    Passwords are compared only if both are in plain text or both are MD5 hashes. Two different SCRAM secrets, or a
    hash and a plain password, may stand for the same password.
    """
    for name in other.databases:
        if name not in pooler.databases and "*" not in pooler.databases:
            yield pooler.settings.root, "lacks", f"the database {name}"
    if pooler.auth_file is None:
        return
    at, own_users = FileSetting("pgbouncer", pooler.auth_file.file), pooler.listed_users
    for user, secret in other.listed_users.items():
        own = own_users.get(user)
        if own is None and not pooler.has_auth_user:
            yield at, "lacks", f"the user {user}"
        elif own is not None and own != secret and secret_form(own) == secret_form(secret) != "SCRAM-":
            yield at, "has another password for", f"the user {user}"


@ReviewRule(
    name="hba-clients-differ",
    title="The nodes admit different clients",
    severity="error",
    summary="{node} refuses clients that {other} admits at {line}",
    consequence="Those clients cannot connect while {node} is the primary.",
    correction="Give every node that rule, or remove it if no client needs it.",
    source='PostgreSQL\'s manual, "The pg_hba.conf File"',
    example=RuleExample(
        cluster="by host",
        files="db1/etc/patroni/patroni.yml",
        bad="    - host all all 192.0.2.0/24 scram-sha-256\n    - host shop billing 198.51.100.0/24 scram-sha-256",
        good="    - host all all 192.0.2.0/24 scram-sha-256",
    ),
    compares_files=True,
)
def check_admitted_clients(deployment: Deployment) -> Iterator[Problem]:
    """Report a node whose pg_hba rules refuse clients that another node admits.

    Each node is reported once. Connections between the nodes are left to other checks.
    """
    problems: dict[str, Problem] = {}
    nodes = [node for node in deployment.nodes if node.may_lead and node.host]
    for node, other in product(nodes, with_distinct_hba(nodes)):
        own_rules = parse_hba(node.hba, node.version).rules
        other_rules = parse_hba(other.hba, other.version).rules
        # Equal lists admit the same clients. Skipping them matters, because the search below takes quadratic time.
        if [placed.rule for placed in own_rules] == [placed.rule for placed in other_rules]:
            continue
        for at, rule in other_rules:
            # Bootstrap rules apply to all nodes, which copy pg_hba.conf from the first node.
            if at.key.startswith("bootstrap."):
                continue
            for login, host in _sample_clients(rule, deployment):
                refused = refusal(node, login, host, deployment.addresses)
                if refused and not refusal(other, login, host, deployment.addresses):
                    words = {"node": node.label, "other": other.label, "line": f"{at.file}:{at.line}"}
                    problems.setdefault(node.host, Problem(refused[0], words))
    yield from problems.values()


def _sample_clients(rule: HbaRule, deployment: Deployment) -> Iterator[tuple[tuple[str, str], str]]:
    """Yield example clients that a pg_hba rule admits, as ((database, user), host). Database nodes are left out.

    The database or the user is "" if the rule does not give a literal name, as with ``all``.
    """
    if rule.method == "reject" or rule.is_local:
        return
    if isinstance(rule.address, str):
        addresses = [_ANY_ADDRESS if rule.address == "all" else rule.address]
    else:
        addresses = [str(rule.address[0]), str(rule.address[-1])]
    nodes = {node.host for node in deployment.nodes}
    hosts = [host for host in map(deployment.addresses.machine, addresses) if host and host not in nodes]
    databases = [_plain_name(name) for name in rule.databases if name != REPLICATION]
    users = [_plain_name(name) for name in rule.users]
    yield from product(product(databases, users), hosts)


def _plain_name(name: str) -> str:
    """Return a rule's literal database or role name, or "" for a keyword, a group, a file or a pattern."""
    return "" if name.startswith(("same", "+", "@", "/")) or name == "all" else name.strip('"')
