"""Rules for the parameters that let standbys stream WAL, follow a new primary and rejoin."""

from __future__ import annotations

import re
from collections.abc import Iterator
from itertools import permutations
from typing import Final

from outlast._internal.deployment.formats.unknown import is_known, skipping_unknown
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.model.parameters import STANDBY_LIMITS, ServerParameters
from outlast._internal.results.history.duties import FOLLOWS
from outlast._internal.review.rule import Problem, ReviewRule, RuleExample
from outlast._internal.review.subjects import each_server

_SLOT_LIMIT_MIN_MB: Final = 200


@ReviewRule(
    name="wal-level",
    title="wal_level is too low for replication",
    severity="error",
    summary="wal_level is minimal",
    consequence="No standby can follow this server. It does not even start unless max_wal_senders is 0.",
    correction="Set wal_level to {level}.",
    cost="Bulk loads write more WAL.",
    source="PostgreSQL manual, wal_level",
    example=RuleExample(
        cluster="repmgr", files="postgresql.conf", bad="wal_level = minimal", good="wal_level = replica"
    ),
    needs_restart=True,
)
@each_server
def check_wal_level(server: ServerParameters) -> Iterator[Problem]:
    """Report ``wal_level = minimal``, except under Patroni, which ignores that value.

    For 9.x, the fix sets ``hot_standby`` instead of ``replica``. ``replica`` exists only from 9.6, which still
    accepts the old name.
    """
    if not server.has_patroni and server.choice("wal_level") == "minimal":
        level = "hot_standby" if server.is_older_than(10) else "replica"
        yield Problem(server["wal_level"], {"level": level}, server["wal_level"].set_to(level))


@ReviewRule(
    name="no-wal-senders",
    title="There are too few WAL senders for the standbys",
    severity="error",
    summary="max_wal_senders is {value}",
    consequence="Each standby needs one WAL sender, and cloning needs two.",
    correction="Set max_wal_senders to 10.",
    source="PostgreSQL manual, max_wal_senders and pg_basebackup",
    example=RuleExample(
        cluster="repmgr", files="postgresql.conf", bad="max_wal_senders = 0", good="max_wal_senders = 10"
    ),
    needs_restart=True,
)
def check_wal_senders(deployment: Deployment) -> Iterator[Problem]:
    """Report a ``max_wal_senders`` of 0 or 1. Servers under Patroni are skipped.

    With at most two nodes, a value of 1 is only a warning, because one WAL sender is enough for one existing
    standby.
    """
    for server in deployment.parameter_sets:
        with skipping_unknown:
            senders, at = server.number("max_wal_senders"), server["max_wal_senders"]
            if not server.has_patroni and senders in (0, 1):
                yield Problem(at, fix=at.set_to(10), is_certain=senders == 0 or deployment.node_count > 2)


@ReviewRule(
    name="few-wal-senders",
    title="There are no WAL senders to spare for cloning",
    severity="warning",
    summary="max_wal_senders is only {value}",
    consequence="Cloning needs two WAL senders besides those of the standbys.",
    correction="Set max_wal_senders to 10.",
    source="PostgreSQL manual, pg_basebackup",
    example=RuleExample(
        cluster="repmgr", files="postgresql.conf", bad="max_wal_senders = 3", good="max_wal_senders = 10"
    ),
    needs_restart=True,
)
@each_server
def check_spare_wal_senders(server: ServerParameters) -> Iterator[Problem]:
    """Report a ``max_wal_senders`` of 2 or 3. Lower values are left to the rule no-wal-senders."""
    if server.number("max_wal_senders") in (2, 3):
        yield Problem(server["max_wal_senders"])


@ReviewRule(
    name="few-slots",
    title="There are few replication slots",
    severity="warning",
    summary="max_replication_slots is only {value}",
    consequence="Standbys and clones may get no slot.",
    correction="Set max_replication_slots to 10.",
    source="PostgreSQL manual, pg_basebackup",
    example=RuleExample(
        cluster="repmgr",
        files="postgresql.conf",
        bad="max_replication_slots = 1",
        good="max_replication_slots = 10",
    ),
    needs_restart=True,
)
@each_server
def check_slots(server: ServerParameters) -> Iterator[Problem]:
    """Report a ``max_replication_slots`` below 3. By default, pg_basebackup takes a temporary slot of its own."""
    at, slots = server["max_replication_slots"], server.number("max_replication_slots")
    if slots == 0 and not server.has_patroni:
        yield Problem(at, unless_reported=[at])  # the more specific rule repmgr-no-slots takes priority
    elif slots in (0, 1, 2):
        yield Problem(at)


@ReviewRule(
    name="hot-standby",
    title="A standby refuses connections",
    severity="error",
    summary="hot_standby is off",
    consequence="As a standby, this server refuses its manager's connections.",
    correction="Set hot_standby to on.",
    source="PostgreSQL manual, hot_standby",
    example=RuleExample(
        cluster="repmgr", files="postgresql.conf", bad="hot_standby = off", good="hot_standby = on"
    ),
    needs_restart=True,
)
@each_server
def check_hot_standby(server: ServerParameters) -> Iterator[Problem]:
    """Report ``hot_standby = off``, except under Patroni, which ignores that value."""
    if not server.has_patroni and server.boolean("hot_standby") is False:
        yield Problem(server["hot_standby"], fix=server["hot_standby"].set_to("on"))


@ReviewRule(
    name="no-hints",
    title="pg_rewind may lack what it needs",
    severity="warning",
    summary="wal_log_hints is {value}",
    consequence="Unless the cluster has data checksums, a former primary cannot be rewound.",
    correction="Set wal_log_hints to on.",
    cost="The server writes more WAL.",
    source="PostgreSQL manual, pg_rewind",
    example=RuleExample(
        cluster="repmgr", files="postgresql.conf", bad="wal_log_hints = off", good="wal_log_hints = on"
    ),
    needs_restart=True,
)
@each_server
def check_hints(server: ServerParameters) -> Iterator[Problem]:
    """Report servers with ``wal_log_hints`` off.

    Servers under Patroni are skipped, because Patroni turns it on by default, and a separate rule covers them.
    """
    # PostgreSQL 9.3 lacks the parameter, and the review does not tell the 9.x releases apart. A 9.x server is
    # therefore checked only if a file sets the parameter.
    is_available = bool(server["wal_log_hints"]) or not server.is_older_than(10)
    if is_available and not server.has_patroni and server.boolean("wal_log_hints") is False:
        yield Problem(server["wal_log_hints"])


@ReviewRule(
    name="small-slot-limit",
    title="Slots keep too little WAL",
    severity="warning",
    summary="max_slot_wal_keep_size is only {value}",
    consequence="A standby that is briefly away loses its slot and never catches up (drill "
    "standby-needs-old-wal).",
    correction="Raise it to as much as the WAL disk can spare.",
    cost="The WAL disk needs that much free space.",
    source="PostgreSQL manual, max_slot_wal_keep_size; the drill standby-needs-old-wal",
    example=RuleExample(
        cluster="repmgr",
        files="postgresql.conf",
        bad="max_slot_wal_keep_size = 64MB",
        good="max_slot_wal_keep_size = 20GB",
    ),
)
@each_server
def check_small_slot_limit(server: ServerParameters) -> Iterator[Problem]:
    """Report a ``max_slot_wal_keep_size`` so small that a slot may be invalidated while its standby restarts."""
    limit_mb = server.number("max_slot_wal_keep_size")
    if limit_mb is not None and 0 <= limit_mb < _SLOT_LIMIT_MIN_MB:
        yield Problem(server["max_slot_wal_keep_size"])


@ReviewRule(
    name="no-slot-limit",
    title="Slots keep WAL without a limit",
    severity="warning",
    summary="max_slot_wal_keep_size is -1",
    consequence="An unused slot can fill the WAL disk (drill wal-disk-fills).",
    correction="Set it to as much as the WAL disk can spare.",
    cost="A standby that falls further behind must be cloned again.",
    source="PostgreSQL manual, max_slot_wal_keep_size; the drill wal-disk-fills",
    example=RuleExample(
        cluster="repmgr",
        files="postgresql.conf",
        bad="max_slot_wal_keep_size = -1",
        good="max_slot_wal_keep_size = 20GB",
    ),
)
@each_server
def check_no_slot_limit(server: ServerParameters) -> Iterator[Problem]:
    """Report an explicit ``max_slot_wal_keep_size = -1``. The default is skipped, as the cluster may have no slots."""
    if server["max_slot_wal_keep_size"] and server.number("max_slot_wal_keep_size") == -1:
        yield Problem(server["max_slot_wal_keep_size"])


@ReviewRule(
    name="standby-limit",
    title="A node has a lower limit than another",
    severity="warning",
    summary="{key} is lower on {low} than on {high}",
    consequence="{low} cannot run as a standby of {high}.",
    correction="Use the same value on all nodes.",
    source='PostgreSQL manual, "Hot Standby", "Administrator\'s Overview"',
    example=RuleExample(
        cluster="repmgr by host",
        files="db3/etc/postgresql/15/main/postgresql.conf",
        bad="max_connections = 200",
        good="max_connections = 100",
    ),
    needs_restart=True,
    duty=FOLLOWS,
)
def check_standby_limits(deployment: Deployment) -> Iterator[Problem]:
    """Report a limit that is lower on one node than on another. Patroni is skipped, as it keeps the values equal."""
    for name in STANDBY_LIMITS:
        servers = _compared_servers(deployment, name)
        limits = {label: server.number(name) for label, server in servers.items() if is_known(server[name])}
        known = {label: limit for label, limit in limits.items() if limit is not None}
        for low, high in permutations(known, 2):
            if known[low] < known[high]:
                yield Problem(servers[high][name] or servers[low][name], {"low": low, "high": high})


def _compared_servers(deployment: Deployment, name: str) -> dict[str, ServerParameters]:
    """Return the servers whose value of the parameter ``name`` is known, by node name or else by file name."""
    if deployment.configured("patroni"):
        return {}
    if deployment.is_placed:
        return {
            node.label: ServerParameters.of(node) for node in deployment.nodes if node.parameters.root.file
        }
    # The files are not assigned to nodes, so a file may be only a part of a server's configuration. Another part
    # could override a default. Compare only the values that a file sets explicitly.
    servers = {
        server[name].file: server
        for server in deployment.parameter_sets
        if server[name] and server[name].is_certain
    }
    if not deployment.nodes:  # without nodes, the files may be for unrelated servers
        servers = {file: server for file, server in servers.items() if deployment.certainly_has(file)}
    # Do not compare the files if one is a postgresql.auto.conf, which overrides one of the others.
    if any(file.endswith(".auto.conf") for file in servers):
        return {}
    return {file: server for file, server in servers.items() if "witness" not in file.lower()}


@ReviewRule(
    name="delayed-standby",
    title="A standby replays with a delay",
    severity="warning",
    summary="recovery_min_apply_delay is {value}",
    consequence="This standby must replay its backlog before it can take writes.",
    correction="Remove the delay. If two other nodes can be promoted, you can exclude this one from failover instead.",
    cost="Without the delay, this standby cannot undo an accidental deletion.",
    source="PostgreSQL manual, recovery_min_apply_delay",
    example=RuleExample(
        cluster="repmgr",
        files="postgresql.conf",
        bad="recovery_min_apply_delay = 1h",
        good="recovery_min_apply_delay = 0",
    ),
)
def check_apply_delay(deployment: Deployment) -> Iterator[Problem]:
    """Report a delayed standby that can be promoted. A separate rule covers servers under Patroni."""
    candidates = [node for node in deployment.nodes if node.may_lead]
    # Exclude the nodes that the manager may not promote. If that applies to every node, exclude none, because
    # something other than the manager then chooses the new primary.
    excluded = {node.parameters.host for node in deployment.nodes if candidates and not node.may_lead} - {""}
    for server in deployment.parameter_sets:
        with skipping_unknown:
            is_delayed = not server.has_patroni and server.seconds("recovery_min_apply_delay")
            if is_delayed and server.settings.host not in excluded:
                yield Problem(server["recovery_min_apply_delay"])


@ReviewRule(
    name="fixed-timeline",
    title="A standby stays on one timeline",
    severity="warning",
    summary="recovery_target_timeline is {value}",
    consequence="This standby does not follow a new primary.",
    correction="Set it to latest.",
    source="PostgreSQL manual, recovery_target_timeline",
    example=RuleExample(
        cluster="repmgr",
        files="postgresql.conf",
        bad="recovery_target_timeline = 'current'",
        good="recovery_target_timeline = 'latest'",
    ),
    needs_restart=True,
    duty=FOLLOWS,
)
@each_server
def check_timeline(server: ServerParameters) -> Iterator[Problem]:
    """Report a ``recovery_target_timeline`` that keeps a standby from following the new timeline of a promotion.

    Servers under Patroni are skipped, because Patroni sets this parameter itself.
    """
    timeline = server.string("recovery_target_timeline")
    if not server.has_patroni and re.fullmatch(r"current|[0-9]+|0x[0-9a-fA-F]+", timeline):
        yield Problem(server["recovery_target_timeline"])
