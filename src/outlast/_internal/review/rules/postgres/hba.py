"""Rules for pg_hba: whether PostgreSQL can load it, and whether it admits the cluster's own connections."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from typing import Final

from outlast._internal.deployment.formats.hba import REPLICATION
from outlast._internal.deployment.formats.hba_editing import repair_rule
from outlast._internal.deployment.formats.settings import FileSetting
from outlast._internal.deployment.model.admission import parse_hba, refusal, remote_refusal, with_distinct_hba
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.model.nodes import DatabaseNode
from outlast._internal.deployment.model.parameters import ServerParameters
from outlast._internal.deployment.model.patroni import PatroniNode
from outlast._internal.deployment.settings import dig
from outlast._internal.results.history.duties import FOLLOWS, REJOINS, TAKES_OVER
from outlast._internal.review.rule import Problem, ReviewRule, RuleExample
from outlast._internal.review.subjects import each_node

_LAST_WITH_OLD_OPTIONS: Final = 13
"""The last PostgreSQL version that accepts ``clientcert=1``."""
_OCTET: Final = r"(?:\d{1,3}|x{1,3}|y{1,3}|z{1,3}|n{1,3}|[a-dw])"
_LETTERED_ADDRESS: Final = rf"(?=[\d.]*[a-z]){_OCTET}(?:\.{_OCTET}){{3}}(?![^\s/])"
_DESCRIBED_ADDRESS: Final = r"(?:[a-z\d]+[_-]){0,3}(?:your|ip|addr|address|subnet)(?:[_-][a-z\d]+){0,3}/\d"
_SAMPLE_ADDRESS: Final = re.compile(rf"(?<!\S)(?:{_LETTERED_ADDRESS}|{_DESCRIBED_ADDRESS})", re.IGNORECASE)
"""Matches a placeholder address from a sample file, such as xxx.xxx.xxx.xxx, 10.0.x.x or STANDBY_IP/32."""


def _lists(deployment: Deployment) -> Iterator[tuple[Sequence[FileSetting], int | None]]:
    """Yield each list of pg_hba lines with its server's version."""
    yield from ((node.hba, node.version) for node in deployment.nodes)
    yield from (
        (server.hba, server.version) for server in (*deployment.monitor_servers, *deployment.loose_servers)
    )


def _may_be_extended(lines: Sequence[FileSetting], deployment: Deployment) -> bool:
    """Return whether some lines come from a pg_hba.conf to which a script may add rules."""
    return "pg_hba.conf" in deployment.scripted_settings and any(at.kind == "pg_hba" for at in lines)


def _may_be_on_loopback(node: DatabaseNode) -> bool:
    """Return whether a node's file puts it on a loopback address, even if a variable may override that."""
    if isinstance(node, PatroniNode) and not node.host:
        written = dig(node.local.document, "postgresql", "connect_address")
        return str(written).startswith(("127.", "localhost"))
    return node.host == "localhost"


def _refused_logins(deployment: Deployment, purpose: str) -> Iterator[Problem]:
    """Yield problems where pg_hba on a node that can become the primary refuses another node's login.

    ``purpose`` selects the login: "replication", "rewind" or "manager".
    """
    nodes = deployment.nodes
    hosts = [node.host for node in nodes if node.host]
    distinct = with_distinct_hba(nodes)
    for client in nodes:
        login = client.logins.get(purpose)
        if login is None or _may_be_on_loopback(client) or _may_be_extended(client.hba, deployment):
            continue
        words = {
            "node": client.label,
            "host": client.host or "at any address",
            "database": login[0],
            "user": login[1] or "its user",
        }
        if not client.host:
            # This node's address is unknown, so report only a pg_hba that refuses every remote host. Even that is
            # uncertain, because the nodes may share a host and connect over loopback.
            if at := remote_refusal(client, login):
                yield Problem(at, words, is_certain=False)
            continue
        if not any(refusal(server, login, client.host, deployment.addresses) for server in distinct):
            continue
        answers = {
            server: refusal(server, login, client.host, deployment.addresses, hosts) for server in nodes
        }
        refusals = {server: answer for server, answer in answers.items() if answer}
        is_needed = any(server is not client and server.may_lead for server in refusals)
        # A single node's file may be the template for all nodes, so report a refusal of that node's own login too.
        if is_needed or len(nodes) == 1:
            for line, fix in refusals.values():
                yield Problem(line, words, fix, is_needed)


@ReviewRule(
    name="hba-syntax",
    title="PostgreSQL cannot load a pg_hba rule",
    severity="error",
    summary="PostgreSQL cannot load this pg_hba rule: {reason}",
    consequence="The server does not start. A running one keeps its old rules until then.",
    correction="Correct the rule.",
    source="The column error of pg_hba_file_rules",
    example=RuleExample(
        cluster="repmgr",
        files="pg_hba.conf",
        bad="host all all 10.0.0.0 md5",
        good="host all all 10.0.0.0/24 md5",
    ),
)
def check_hba_syntax(deployment: Deployment) -> Iterator[Problem]:
    """Report pg_hba rules that PostgreSQL cannot load.

    The finding is uncertain if the file has placeholder addresses, or if the version is unknown and an older version
    accepts the rule.
    """
    for lines, version in _lists(deployment):
        samples = {at.file for at in lines if _SAMPLE_ADDRESS.search(at.text.partition("#")[0])}
        for at, reason in parse_hba(lines, version).errors:
            is_certain = version is not None or bool(parse_hba([at], _LAST_WITH_OLD_OPTIONS).errors)
            yield Problem(
                at, {"reason": reason}, repair_rule(at, version), is_certain and at.file not in samples
            )


HBA_REPLICATION: Final = ReviewRule(
    name="hba-replication",
    title="pg_hba refuses a standby",
    severity="error",
    summary="pg_hba does not admit replication from {node} ({host}) as {user}",
    consequence="{node} can neither follow another primary nor be cloned from it.",
    correction="Add a replication rule for {node}, before any rule that rejects it.",
    source='PostgreSQL manual, "The pg_hba.conf File"',
    example=RuleExample(
        cluster="repmgr",
        files="pg_hba.conf",
        bad="host replication repmgr 10.0.0.0/31 md5",
        good="host replication repmgr 10.0.0.0/24 md5",
    ),
    compares_files=True,
    duty=FOLLOWS,
)


@HBA_REPLICATION
def check_replication_login(deployment: Deployment) -> Iterator[Problem]:
    """Report pg_hba rules that refuse a standby. The database keyword ``all`` does not match replication."""
    return _refused_logins(deployment, "replication")


@ReviewRule(
    name="hba-rewind",
    title="pg_hba refuses pg_rewind",
    severity="error",
    summary="pg_hba does not admit {user} to the database {database} from {node} ({host})",
    consequence="pg_rewind cannot connect, so {node} {outcome} once it has diverged.",
    usual_words={"outcome": "does not rejoin"},
    correction="Add a rule for that login, before any rule that rejects it.",
    source="PostgreSQL manual, pg_rewind, --source-server",
    example=RuleExample(
        cluster="patroni",
        files="db*.yml",
        bad="    - host shop all 10.0.0.0/24 scram-sha-256",
        good="    - host all all 10.0.0.0/24 scram-sha-256",
    ),
    compares_files=True,
    duty=REJOINS,
)
def check_rewind_login(deployment: Deployment) -> Iterator[Problem]:
    """Report pg_hba rules that refuse pg_rewind, which makes an ordinary connection to the new primary."""
    problems = _refused_logins(deployment, "rewind")
    if not deployment.keepers:
        yield from problems
        return
    # pg_autoctl falls back to a base backup, so these are only warnings.
    for problem in problems:
        words = {**problem.words, "outcome": "needs a full base backup at best"}
        yield Problem(problem.at, words, problem.fix, is_certain=False)


@ReviewRule(
    name="hba-manager",
    title="pg_hba refuses the manager",
    severity="error",
    summary="pg_hba does not admit {user} to the database {database} from {node} ({host})",
    consequence="The manager on {node} cannot monitor or follow this server.",
    correction="Add a rule for that login, before any rule that rejects it.",
    source='PostgreSQL manual, "The pg_hba.conf File"',
    example=RuleExample(
        cluster="repmgr",
        files="pg_hba.conf",
        bad="host shop all 10.0.0.0/24 md5",
        good="host all all 10.0.0.0/24 md5",
    ),
    compares_files=True,
    duty=FOLLOWS,
)
def check_manager_login(deployment: Deployment) -> Iterator[Problem]:
    """Report pg_hba rules that refuse the manager, such as repmgrd, on the other nodes or on its monitor."""
    yield from _refused_logins(deployment, "manager")
    if not deployment.monitor or _may_be_extended(deployment.monitor.server.hba, deployment):
        return
    monitor = deployment.monitor.database_node(deployment.formation, deployment.addresses)
    for node in deployment.keepers:
        host = deployment.addresses.machine(node.hostname)
        database, user = "pg_auto_failover", node.monitor_login.get("user", "")
        if host not in ("", monitor.host) and (
            refused := refusal(monitor, (database, user), host, deployment.addresses)
        ):
            words = {"node": node.name, "host": host, "database": database, "user": user or "its user"}
            yield Problem(refused[0], words, refused[1])


@ReviewRule(
    name="hba-no-clients",
    title="pg_hba admits no clients",
    severity="warning",
    summary="pg_hba admits no clients from other hosts",
    consequence="Applications cannot connect while this node is the primary.",
    correction="Add a rule for the proxy or the applications.",
    source='PostgreSQL manual, "The pg_hba.conf File"',
    example=RuleExample(
        cluster="repmgr",
        files="pg_hba.conf",
        bad="host all all 127.0.0.1/32 md5",
        good="host all all 10.0.0.0/24 md5",
    ),
    duty=TAKES_OVER,
)
def check_clients(deployment: Deployment) -> Iterator[Problem]:
    """Report pg_hba rules that admit no remote clients, unless there is a PgBouncer, which may connect locally."""
    if deployment.configured("pgbouncer"):
        return
    for lines, version in _lists(deployment):
        if _may_be_extended(lines, deployment):
            continue
        hba = parse_hba(lines, version)
        remote = (rule for _, rule in hba.rules if rule.method != "reject" and not rule.is_local)
        if lines and hba.is_complete and all(rule.databases == [REPLICATION] for rule in remote):
            yield Problem(lines[0])


@ReviewRule(
    name="hba-needs-tls",
    title="A hostssl rule cannot match",
    severity="warning",
    summary="This pg_hba rule is for hostssl, but no file turns ssl on",
    consequence="Without TLS, no hostssl rule ever matches.",
    correction="Turn ssl on.",
    cost="Every node needs a certificate and its key.",
    source="The column error of pg_hba_file_rules",
    example=RuleExample(
        cluster="repmgr",
        files="pg_hba.conf",
        bad="hostssl all reports 10.1.0.0/24 md5",
        good="host all reports 10.1.0.0/24 md5",
    ),
)
@each_node
def check_tls(node: DatabaseNode) -> Iterator[Problem]:
    """Report a node's first ``hostssl`` rule if ``ssl`` is off. Enabling ``ssl`` would fix all such rules."""
    needing = [at for at, rule in parse_hba(node.hba, node.version).rules if rule.kind == "hostssl"]
    if needing and not ServerParameters.of(node).boolean("ssl"):
        yield Problem(needing[0])


@ReviewRule(
    name="hba-needs-scram",
    title="New passwords do not work with pg_hba's method",
    severity="warning",
    summary="password_encryption is md5, but pg_hba requires scram-sha-256",
    consequence="A role whose password is set from now on cannot log in through those rules.",
    correction="Set it to scram-sha-256, and set the passwords again.",
    cost="Old drivers do not support SCRAM.",
    source='PostgreSQL manual, "Password Authentication"',
    example=RuleExample(
        cluster="repmgr",
        files="postgresql.conf",
        bad="password_encryption = md5",
        good="password_encryption = scram-sha-256",
        given=[("pg_hba.conf", "md5", "scram-sha-256")],
    ),
)
@each_node
def check_scram(node: DatabaseNode) -> Iterator[Problem]:
    """Report md5 ``password_encryption`` if pg_hba requires SCRAM. Before PostgreSQL 14, ``on`` also meant md5."""
    methods = {rule.method for _, rule in parse_hba(node.hba, node.version).rules}
    if "scram-sha-256" in methods and ServerParameters.of(node).choice("password_encryption") in (
        "md5",
        "on",
    ):
        yield Problem(node.parameters["password_encryption"])


@ReviewRule(
    name="hba-ident",
    title="Replication depends on an ident server",
    severity="warning",
    summary="This pg_hba rule uses ident for replication",
    consequence="A standby is refused unless its host runs an ident server.",
    correction="Use scram-sha-256.",
    cost="The standbys need the role's password.",
    source='PostgreSQL manual, "Ident Authentication"',
    example=RuleExample(
        cluster="repmgr",
        files="pg_hba.conf",
        bad="host replication repmgr 10.0.0.0/24 ident",
        good="host replication repmgr 10.0.0.0/24 md5",
    ),
)
@each_node
def check_ident(node: DatabaseNode) -> Iterator[Problem]:
    """Report replication rules that use ident for connections from other hosts."""
    for at, rule in parse_hba(node.hba, node.version).rules:
        if rule.method == "ident" and REPLICATION in rule.databases and not rule.is_local:
            yield Problem(at)
