"""What a lab needs for pg_auto_failover beyond the user's files: its roles, and less memory."""

from __future__ import annotations

from typing import Final, NamedTuple

from outlast._internal.deployment.formats.hba import embedded_rules
from outlast._internal.deployment.hosts import Stack
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.model.pg_auto_failover import AutoctlNode
from outlast._internal.deployment.stack.facts import logins, postgres_home, statements
from outlast._internal.deployment.stack.passwords import RANDOM_PASSWORD, password_of

_MONITOR_USER: Final = "autoctl_node"
_REPLICATOR: Final = "pgautofailover_replicator"
FORMATION_ROLES: Final = frozenset({_MONITOR_USER, _REPLICATOR, "pgautofailover_monitor"})


class FormationLogin(NamedTuple):
    """A role that pg_autoctl logs in as. ``password`` is "" if no file has one."""

    user: str
    password: str
    attributes: str
    is_on_monitor: bool


def formation_logins(stack: Stack) -> list[FormationLogin]:
    """Return the roles, with the passwords that are known to work in production."""
    primary, *standbys = Deployment.of(stack).keepers

    def password(user: str, *stated: str) -> str:
        return next(filter(None, stated), password_of(stack, user).replace(RANDOM_PASSWORD, ""))

    # A wrong replication password on the primary goes unnoticed until it has to rejoin, so trust the standbys'.
    replicating = [node["replication.password"].text for node in (*standbys, primary)]
    monitor = primary.monitor_login
    user = monitor.get("user", _MONITOR_USER)
    found = [
        FormationLogin(user, password(user, monitor.get("password", "")), "", True),
        FormationLogin(_REPLICATOR, password(_REPLICATOR, *replicating), "SUPERUSER REPLICATION", False),
    ]
    owner = primary.service.unit.get("User", "postgres")
    for is_on_monitor in (True, False):
        found.append(FormationLogin(owner, password(owner), "SUPERUSER", is_on_monitor))
    return found


def admits_only_superuser(stack: Stack) -> bool:
    """Return whether pg_hba has only pg_autoctl's own rules for other hosts, so that clients must be the superuser."""
    keepers = Deployment.of(stack).keepers
    rules = [rule for node in keepers for rule in embedded_rules(statements(node.service.host))]
    admitted = {user for rule in rules if not rule.is_local for user in rule.users}
    return bool(keepers) and admitted <= {*FORMATION_ROLES, "postgres", logins(stack)["superuser"][0]}


def is_memory_tuned(node: AutoctlNode) -> bool:
    """Return whether pg_autoctl decides ``shared_buffers``. It gives each server a quarter of the machine's memory."""
    stated = node.server.parameters["shared_buffers"]
    return not stated or stated.file.endswith("postgresql-auto-failover.conf")


def complete_formation(stack: Stack) -> None:
    """Put a monitor's own host last, because the first server is the primary, and supply any missing passwords."""
    deployment = Deployment.of(stack)
    if not deployment.keepers:
        return
    nodes, lone_monitors = deployment.autoctl_nodes, deployment.witness_hosts
    unknown = [login.user for login in formation_logins(stack) if not login.password]
    stack.hosts.sort(key=lambda host: host.name in lone_monitors)
    if any(map(is_memory_tuned, nodes)):
        yours = "pg_autoctl sizes shared_buffers for the host"
        stack.differ(stack.origin, yours, "the lab sets it to 128MB", decisive=False)
    if admits_only_superuser(stack):
        lab = "the lab's clients have a role of their own, with the same rules"
        stack.differ(stack.origin, "pg_hba.conf admits only the superuser", lab, decisive=False)
        for node in deployment.keepers:  # the script that creates the node edits the rules
            node.service.host.expected.pop(f"{node.pgdata}/pg_hba.conf", None)
    if (at := deployment.formation.overridden_standby_names(deployment.keepers)) is not None:
        yours = "the primary's synchronous_standby_names differs from the formation's"
        stack.differ(at.file, yours, "pg_autoctl sets the formation's value in the lab", line=at.line)
    for node in deployment.keepers:
        if node.has_distant_backups:
            at = node["replication.backup_directory"]
            yours = "backup_directory may be on another file system than pgdata"
            stack.differ(
                at.file, yours, "the lab has one file system, so a rebuild works there", line=at.line
            )
        slot = node.server.parameters["primary_slot_name"]
        if slot.file.endswith("postgresql.auto.conf") and slot.text.startswith("pgautofailover_standby_"):
            yours = f"primary_slot_name is fixed to {slot.text}, which overrides pg_autoctl's choice"
            stack.differ(
                slot.file, yours, "the lab leaves it out, because its nodes have other ids", line=slot.line
            )
    is_trusting = all(node["postgresql.auth_method"].text == "trust" for node in nodes)
    lines = [f"*:*:*:{user}:{RANDOM_PASSWORD}\n" for user in unknown if user in FORMATION_ROLES]
    if lines and not is_trusting and not any(host.matching("*pgpass") for host in stack.hosts):
        for node in nodes:
            node.service.host.supply(f"{home_of(node)}/.pgpass", "".join(lines))
        lab = "the lab supplies one for the manager's roles"
        stack.differ(stack.origin, "there is no .pgpass", lab, decisive=False)


def home_of(node: AutoctlNode) -> str:
    """Return the home directory of the user who runs pg_autoctl."""
    home, is_default, _ = node.service.config.partition("/.config/pg_autoctl/")
    return home if is_default else postgres_home(node.service.host)
