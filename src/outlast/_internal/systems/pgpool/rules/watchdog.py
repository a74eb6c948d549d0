"""Rules for Pgpool-II's watchdog, which makes several instances work as one."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import Final

from outlast._internal.deployment.formats.addresses import is_address
from outlast._internal.deployment.formats.unknown import is_known
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.model.pgpool import PgpoolInstance, node_id_of
from outlast._internal.review.comparing import differing, repeated
from outlast._internal.review.rule import Problem, ReviewRule, RuleExample
from outlast._internal.review.rules.deployment.shared import DUPLICATE_IDENTITY
from outlast._internal.review.subjects import for_each, known_to
from outlast._internal.systems.pgpool.rules.failover import promoting

_SLOW_S: Final = 60


def _members(deployment: Deployment) -> list[PgpoolInstance]:
    return known_to(lambda pgpool: pgpool.is_on("use_watchdog"), deployment.pgpools)


def _needs_every_member(pgpool: PgpoolInstance) -> bool:
    """Return whether the watchdog has two members and needs both for a quorum.

    One member is enough if half of the votes suffice, or if a lost member is removed after a timeout.
    """
    if pgpool.is_on("enable_consensus_with_half_votes") or pgpool.number("wd_lost_node_removal_timeout"):
        return False
    return len(pgpool.watchdog_members) == 2


def _example(bad: str, good: str, files: str = "*/pgpool.conf") -> RuleExample:
    return RuleExample(cluster="pgpool watchdog", files=files, bad=bad, good=good)


@DUPLICATE_IDENTITY
def check_node_ids(deployment: Deployment) -> Iterator[Problem]:
    """Report watchdog members that have the same ``pgpool_node_id``."""
    services = (
        service for service in deployment.running("pgpool") if PgpoolInstance.of(service).watchdog_members
    )
    yield from repeated({at.file: at for at in map(node_id_of, services)}.values())


@ReviewRule(
    name="pgpool-no-watchdog",
    title="Pgpool-II runs without its watchdog",
    severity="warning",
    summary="use_watchdog is {value}",
    consequence="This Pgpool-II decides on a failover alone, and nothing replaces it if its host fails.",
    correction="Run three instances with the watchdog.",
    cost="That takes three hosts and a virtual address.",
    source="Pgpool-II's pool_internal_comms.c, degenerate_backend_set_ex",
    example=_example("use_watchdog = off", "use_watchdog = on"),
    is_trade_off=True,
)
@for_each(promoting)
def check_watchdog_is_on(pgpool: PgpoolInstance) -> Iterator[Problem]:
    """Report an instance that promotes standbys without the watchdog, and so decides on failovers alone."""
    if not pgpool.is_on("use_watchdog"):
        yield Problem(pgpool["use_watchdog"])


@ReviewRule(
    name="pgpool-two-watchdogs",
    title="The watchdog has only two members",
    severity="error",
    summary="use_watchdog is on with only two members",
    consequence="The loss of either host ends the quorum, which the virtual address and failover need.",
    correction="Add a third member. enable_consensus_with_half_votes also works, but allows split brain.",
    cost="That takes a third host.",
    source="Pgpool-II's watchdog.c, update_quorum_status",
    example=_example("# hostname2 = '10.0.0.3'", "hostname2 = '10.0.0.3'"),
)
@for_each(_members)
def check_member_count(pgpool: PgpoolInstance) -> Iterator[Problem]:
    """Report a watchdog with two members that loses its quorum when either host fails."""
    if _needs_every_member(pgpool):
        yield Problem(pgpool["use_watchdog"], is_certain=pgpool.settings.root.is_certain)


@ReviewRule(
    name="pgpool-no-quorum",
    title="The watchdog fails over without a quorum",
    severity="warning",
    summary="failover_when_quorum_exists is off",
    consequence="An isolated Pgpool-II can promote a second primary.",
    correction="{first} it to on.",
    cost="No failover happens while half of the members or more are unreachable.",
    usual_words={"first": "Set"},
    source="Pgpool-II's watchdog.c, compute_failover_consensus",
    example=_example("failover_when_quorum_exists = off", "failover_when_quorum_exists = on"),
)
@for_each(_members)
def check_quorum(pgpool: PgpoolInstance) -> Iterator[Problem]:
    """Report that ``failover_when_quorum_exists`` is off, which lets a minority start a failover.

    If the watchdog needs both of its two members for a quorum, the advice is to add a third member first. With the
    setting on and only two members, the loss of a host would end the quorum and prevent the failover.
    """
    if not pgpool.is_on("failover_when_quorum_exists"):
        words = {"first": "Add a third member, and then set"} if _needs_every_member(pgpool) else {}
        yield Problem(pgpool["failover_when_quorum_exists"], words)


@ReviewRule(
    name="pgpool-no-consensus",
    title="One member's vote starts a failover",
    severity="warning",
    summary="failover_require_consensus is off",
    consequence="One Pgpool-II that cannot reach a healthy primary starts a failover.",
    correction="Set it to on.",
    cost="A failover waits until most members have noticed the failure.",
    source="Pgpool-II's watchdog.c, compute_failover_consensus",
    example=_example("failover_require_consensus = off", "failover_require_consensus = on"),
)
@for_each(_members)
def check_consensus(pgpool: PgpoolInstance) -> Iterator[Problem]:
    """Report that ``failover_require_consensus`` is off, so one member's vote starts a failover."""
    if not pgpool.is_on("failover_require_consensus"):
        yield Problem(pgpool["failover_require_consensus"])


@ReviewRule(
    name="pgpool-repeated-votes",
    title="One member can vote several times",
    severity="warning",
    summary="{key} is on",
    consequence="One Pgpool-II that cannot reach a healthy primary starts a failover.",
    correction="Set it to off.",
    cost="A failover waits until most members have noticed the failure.",
    source="Pgpool-II's watchdog.c, compute_failover_consensus",
    example=_example(
        "allow_multiple_failover_requests_from_node = on", "allow_multiple_failover_requests_from_node = off"
    ),
)
@for_each(_members)
def check_votes(pgpool: PgpoolInstance) -> Iterator[Problem]:
    """Report the setting that lets one member's repeated health check failures count as several votes."""
    if pgpool.is_on("allow_multiple_failover_requests_from_node"):
        yield Problem(pgpool["allow_multiple_failover_requests_from_node"])


@ReviewRule(
    name="pgpool-slow-watchdog",
    title="The watchdog notices a dead member late",
    severity="warning",
    summary="{key} is {value}",
    consequence="The virtual address can stay with a dead host for {seconds} s.",
    correction="Set it to 30 or less.",
    cost="A shorter stall of a host then moves the address.",
    source="Pgpool-II's wd_lifecheck.c, wd_check_heartbeat",
    example=_example("wd_heartbeat_deadtime = 120", "wd_heartbeat_deadtime = 30"),
)
@for_each(_members)
def check_deadtime(pgpool: PgpoolInstance) -> Iterator[Problem]:
    """Report a ``wd_heartbeat_deadtime`` of a minute or more, if the life check uses heartbeats."""
    seconds = pgpool.number("wd_heartbeat_deadtime")
    if seconds >= _SLOW_S and pgpool.value("wd_lifecheck_method") == "heartbeat":
        yield Problem(pgpool["wd_heartbeat_deadtime"], {"seconds": seconds})


@ReviewRule(
    name="pgpool-heartbeat",
    title="A member of the watchdog gets no heartbeats",
    severity="warning",
    summary="No heartbeat_hostname names {host}",
    consequence="Unless it is listed under another address, that member gets no heartbeats.",
    correction="List every member.",
    source="Pgpool-II's pool_config_variables.c, SetHBDestIfFunc",
    example=RuleExample(
        cluster="pgpool watchdog",
        files="*/pgpool.conf",
        bad="heartbeat_hostname2 = '10.0.0.2'",
        good="heartbeat_hostname2 = '10.0.0.3'",
        given=[("*/pgpool.conf", "", "heartbeat_hostname0 = '10.0.0.1'\nheartbeat_hostname1 = '10.0.0.2'")],
    ),
)
def check_heartbeats(deployment: Deployment) -> Iterator[Problem]:
    """Report a watchdog member that no ``heartbeat_hostname`` setting names.

    One such setting can list several addresses, separated by semicolons.
    """
    machine = deployment.addresses.machine
    for pgpool in _members(deployment):
        lists = pgpool.numbered("heartbeat_hostname").values()
        receivers = {machine(name) for names in lists for name in names.text.split(";")}
        if not receivers or pgpool.value("wd_lifecheck_method") != "heartbeat":
            continue
        for number, member in pgpool.watchdog_members.items():
            if machine(member.text) not in receivers:
                yield Problem(pgpool[f"heartbeat_hostname{number}"], {"host": member.text})


@ReviewRule(
    name="pgpool-differs",
    title="The members of the watchdog have different settings",
    severity="error",
    summary="{key} differs from that in {other}",
    consequence="The members of the watchdog do not work as one cluster.",
    correction="Use the same value for all members.",
    source="Pgpool-II's watchdog.c: verify_pool_configurations only logs a difference, and members exchange "
    "servers by number",
    example=_example("delegate_ip = '10.0.0.101'", "delegate_ip = '10.0.0.100'", "db3/pgpool.conf"),
    compares_files=True,
)
def check_members_agree(deployment: Deployment) -> Iterator[Problem]:
    """Report watchdog members whose backends, virtual IP or ``wd_authkey`` differ.

    A difference in backend hosts is marked as uncertain unless all of them are IP addresses, because two different
    names may refer to the same host.
    """
    members = _members(deployment)
    for number in sorted({backend.number for pgpool in members for backend in pgpool.backends}):
        stated = [pgpool[f"backend_hostname{number}"] for pgpool in members]
        hosts = [replace(at, value=deployment.addresses.machine(at.text)) for at in stated if is_known(at)]
        yield from differing(hosts, is_certain=all(is_address(at.text) for at in hosts))
        yield from differing([pgpool[f"backend_port{number}"] for pgpool in members], "5432")
    yield from differing([pgpool.virtual_address for pgpool in members])
    yield from differing([pgpool["wd_authkey"] for pgpool in members])
