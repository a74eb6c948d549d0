"""Rules for what the nodes of one Patroni cluster must agree on."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import replace

from outlast._internal.deployment.formats.settings import FileSetting, FileSettings
from outlast._internal.deployment.formats.unknown import is_known
from outlast._internal.deployment.model.admission import parse_hba
from outlast._internal.deployment.model.copies import comparable_value
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.model.patroni import PatroniNode
from outlast._internal.deployment.model.patroni_local import ROLES
from outlast._internal.deployment.releases import version_in
from outlast._internal.results.history.duties import FOLLOWS
from outlast._internal.review.comparing import differing, repeated
from outlast._internal.review.rule import Problem, ReviewRule, RuleExample
from outlast._internal.review.rules.deployment.shared import (
    DUPLICATE_IDENTITY,
)


@ReviewRule(
    name="patroni-scope",
    title="A node has another scope, namespace or Citus group",
    severity="error",
    summary="{key} differs from that in {other}",
    consequence="This node forms a separate cluster with its own primary.",
    correction="If it is meant to be a member of the same cluster, use the same value. If it belongs to another "
    "cluster, change nothing, and review that cluster's files by themselves.",
    rollout="Patroni reads this only when it starts, and joins only if its data is a copy of the cluster's.",
    source="Patroni's dcs/__init__.py, AbstractDCS.__init__; ha.py, which compares the system identifiers",
    example=RuleExample(cluster="patroni", files="db3.yml", bad="scope: Shop", good="scope: shop"),
    compares_files=True,
)
def check_scope(deployment: Deployment) -> Iterator[Problem]:
    """Report a node whose scope, namespace or Citus group differs from that of the other nodes.

    A finding about the Citus group is always uncertain. A finding about the scope or namespace is uncertain if
    several nodes differ, or if the reported node has the same name as another node. In these cases, the files may
    describe two clusters on purpose.
    """
    nodes = deployment.patroni.nodes
    names = Counter(node.label for node in nodes)
    has_repeated_name = {node.local.stated.root.file for node in nodes if names[node.label] > 1}
    scopes = [scope for node in nodes if (scope := node.local.settings["scope"])]
    namespaces = [node.local.settings["namespace"] for node in nodes]
    yield from differing([node.local.settings["citus.group"] for node in nodes], is_certain=False)
    for settings, default in ((scopes, ""), (namespaces, "service")):
        problems = list(differing(settings, default, adopts=True))
        for problem in problems:
            if len(problems) > 1 or problem.at.file in has_repeated_name:
                yield replace(problem, fix=None, is_certain=False)
            elif not deployment.certainly_has(problem.at.file):
                yield replace(problem, fix=None)
            else:
                yield problem


@DUPLICATE_IDENTITY
def check_names(deployment: Deployment) -> Iterator[Problem]:
    """Report nodes with the same name in one scope. The name is the member's key in the DCS."""
    by_scope: dict[str, list[FileSetting]] = {}
    for node in deployment.patroni.nodes:
        by_scope.setdefault(node.local.stated["scope"].text, []).append(node.local.name)
    for names in by_scope.values():
        yield from repeated(names)


@ReviewRule(
    name="patroni-version",
    title="The nodes have different major versions of PostgreSQL",
    severity="error",
    summary="{key} names another major version than in {other}",
    consequence="Streaming replication does not work between major versions.",
    correction="Install the same version on all nodes.",
    source='PostgreSQL manual, "Log-Shipping Standby Servers", "Planning"',
    example=RuleExample(
        cluster="patroni",
        files="db3.yml",
        bad="  bin_dir: /usr/lib/postgresql/15/bin",
        good="  bin_dir: /usr/lib/postgresql/16/bin",
    ),
    needs_restart=True,
    compares_files=True,
)
def check_versions(deployment: Deployment) -> Iterator[Problem]:
    """Report nodes whose ``bin_dir`` paths name different major versions of PostgreSQL.

    ``data_dir`` is not compared, because a data directory may keep its name after an upgrade.
    """
    programs = filter(is_known, (node.postgresql["bin_dir"] for node in deployment.patroni.nodes))
    return differing([replace(at, value=version) for at in programs if (version := version_in(at.text))])


@ReviewRule(
    name="patroni-seeds-differ",
    title="The nodes have different bootstrap.dcs",
    severity="warning",
    summary="{key} differs from that in {other}",
    consequence="The node that starts first decides the value for the whole cluster.",
    correction="Use the same value on all nodes.",
    source="Patroni's ha.py, bootstrap and post_bootstrap",
    example=RuleExample(cluster="patroni", files="db3.yml", bad="    ttl: 40", good="    ttl: 30"),
)
def check_seeds(deployment: Deployment) -> Iterator[Problem]:
    """Report keys of ``bootstrap.dcs`` that differ between nodes.

    The check is skipped if the live dynamic configuration is known, because it replaces these keys.
    """
    if deployment.patroni.live:
        return
    seeds = [node.local.seed for node in deployment.patroni.nodes if node.local.seed.root]
    keys = (
        key
        for seed in seeds
        for key, at in seed.entries.items()
        if not any(isinstance(part, int) for part in at.path)
    )
    for key in dict.fromkeys(keys):
        copies = [seed[key] for seed in seeds if is_known(seed[key])]
        if not any(isinstance(copy.value, dict) for copy in copies):
            yield from differing([replace(copy, value=comparable_value(copy)) for copy in copies])


def _asks_for_passwords(nodes: Sequence[PatroniNode]) -> bool:
    """Return whether all pg_hba rules are known, and none admits another host by ``trust`` or ``cert``."""
    for node in nodes:
        remote = [rule for _, rule in parse_hba(node.hba, node.version).rules if not rule.is_local]
        if not node.hba or any(rule.method in ("trust", "cert") for rule in remote):
            return False
    return True


def _is_one_role(logins: Sequence[FileSettings]) -> bool:
    return len({login["username"].text for login in logins if is_known(login["username"])}) == 1


@ReviewRule(
    name="patroni-login",
    title="The nodes have different credentials",
    severity="error",
    summary="{key} differs from that in {other}",
    consequence="The nodes log in to each other with these credentials, so one of them is refused.",
    correction="Use the same credentials on all nodes.",
    source="Patroni's postgresql/config.py, primary_conninfo_params; request.py, which sends restapi.authentication",
    example=RuleExample(
        cluster="by host",
        files="db3/etc/patroni/patroni.yml",
        bad="    replication: {username: replicator, password: example-old}",
        good="    replication: {username: replicator, password: example-repl}",
    ),
    compares_files=True,
    duty=FOLLOWS,
)
def check_logins(deployment: Deployment) -> Iterator[Problem]:
    """Report user names and passwords that differ between nodes.

    A role has one password in the whole cluster. Different user names are an uncertain finding, because each
    node could use a separate role.
    """
    nodes = deployment.patroni.nodes
    for logins in ([node.local.login(role) for node in nodes] for role in ROLES):
        passwords = [login["password"] for login in logins]
        yield from differing([login["username"] for login in logins], is_certain=False)
        if problems := list(differing(passwords)):
            is_certain = _is_one_role(logins) and all(passwords) and _asks_for_passwords(nodes)
            yield from (replace(problem, is_certain=is_certain) for problem in problems)
    for key in ("username", "password"):
        yield from differing(
            [node.local.settings[f"restapi.authentication.{key}"] for node in nodes], is_certain=False
        )


@ReviewRule(
    name="patroni-no-password",
    title="A role has no password",
    severity="warning",
    summary="{key} is not set, but pg_hba asks for a password",
    consequence="This node cannot log in to the others, unless the password comes from elsewhere.",
    correction="Set the password.",
    source="Patroni's postgresql/config.py, write_pgpass and rewind_credentials",
    example=RuleExample(
        cluster="by host",
        files="db*/etc/patroni/patroni.yml",
        bad="    replication: {username: replicator}",
        good="    replication: {username: replicator, password: example-repl}",
    ),
)
def check_passwords(deployment: Deployment) -> Iterator[Problem]:
    """Report a role without a password, if pg_hba requires passwords.

    The superuser is exempt if every node has a rewind role, which Patroni then uses for pg_rewind instead.
    """
    nodes = deployment.patroni.nodes
    has_rewind_role = all(node.local.login("rewind")["username"] for node in nodes)
    for role in ROLES:
        logins = [node.local.login(role) for node in nodes]
        missing = [login["password"] for login in logins if login["username"] and not login["password"]]
        if not missing or (role == "superuser" and has_rewind_role):
            continue
        if _is_one_role(logins) and _asks_for_passwords(nodes):
            yield from map(Problem, missing)
