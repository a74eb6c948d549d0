"""Rules for how Pgpool-II notices that a server has failed, and for what it does then."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final

from outlast._internal.deployment.formats.unknown import skipping_unknown
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.model.pgpool import PgpoolBackend, PgpoolInstance
from outlast._internal.results.history.duties import FOLLOWS
from outlast._internal.review.rule import Problem, ReviewRule, RuleExample
from outlast._internal.review.subjects import each_pgpool, for_each, known_to

_SLOW_S: Final = 60
_LONG_TIMEOUT_S: Final = 100
_PERIOD: Final = "health_check_period = 5"
_FAILOVER: Final = "failover_command = '/etc/failover.sh'"


def _has_other_manager(deployment: Deployment) -> bool:
    in_containers = {"patroni", "repmgr", "pg_auto_failover"}.intersection(deployment.container_systems)
    return bool(deployment.configured("patroni") or deployment.repmgr_nodes or in_containers)


def promoting(deployment: Deployment) -> list[PgpoolInstance]:
    """Return the Pgpool-II instances that are in charge of promoting a standby."""
    if _has_other_manager(deployment):
        return []
    return known_to(lambda pgpool: pgpool.has_failover_command, deployment.pgpools)


def _checked_backends(deployment: Deployment) -> list[PgpoolBackend]:
    backends = (backend for pgpool in deployment.pgpools for backend in pgpool.backends)
    return known_to(lambda backend: backend.health_value("health_check_period") > 0, backends)


@ReviewRule(
    name="pgpool-no-health-check",
    title="Pgpool-II does not check its servers",
    severity="error",
    summary="{key} is {value}, so health checks are off",
    consequence="Pgpool-II does not reliably replace a dead primary.",
    correction="Set it to 5{retries}, after checking that health_check_user can log in.",
    usual_words={"retries": ""},
    cost="A failed login, or a stall that outlasts the retries, then detaches a healthy server.",
    source="Pgpool-II's health_check.c, do_health_check_child; the default in pool_config_variables.c",
    example=RuleExample(cluster="pgpool", files="pgpool.conf", bad="health_check_period = 0", good=_PERIOD),
    settled_by="primary-power-off",
)
@for_each(promoting)
def check_health_checks(pgpool: PgpoolInstance) -> Iterator[Problem]:
    """Report backends whose health checks are off.

    The finding is uncertain if other backends are checked, because the omission may be deliberate.
    """
    unchecked = [backend for backend in pgpool.backends if backend.health_value("health_check_period") <= 0]
    is_certain = unchecked == pgpool.backends and not pgpool.follows_endpoint
    for backend in unchecked:
        has_retries = backend.health_value("health_check_max_retries") > 0
        words = {} if has_retries else {"retries": ", and health_check_max_retries to 2"}
        yield Problem(backend.health_setting("health_check_period"), words, is_certain=is_certain)


@ReviewRule(
    name="pgpool-slow-health-check",
    title="Pgpool-II rarely checks its servers",
    severity="warning",
    summary="{key} is {value}",
    consequence="A failure can go unnoticed for {seconds} s.",
    correction="Set it to 5.",
    cost="A brief interruption is then more likely to be noticed, and to detach a server.",
    source="Pgpool-II's health_check.c, do_health_check_child",
    example=RuleExample(cluster="pgpool", files="pgpool.conf", bad="health_check_period = 120", good=_PERIOD),
)
@for_each(_checked_backends)
def check_period(backend: PgpoolBackend) -> Iterator[Problem]:
    """Report a ``health_check_period`` of a minute or more, which delays failure detection."""
    if (seconds := backend.health_value("health_check_period")) >= _SLOW_S:
        yield Problem(backend.health_setting("health_check_period"), {"seconds": seconds})


@ReviewRule(
    name="pgpool-no-timeout",
    title="A health check can wait for minutes",
    severity="warning",
    summary="{key} is {value}",
    consequence="A check of a hung server can wait for minutes, or for ever.",
    correction="Set it to a few seconds.",
    cost="A server that answers more slowly is detached.",
    source="Pgpool-II's health_check.c, establish_persistent_connection",
    example=RuleExample(
        cluster="pgpool", files="pgpool.conf", bad="health_check_timeout = 0", good="health_check_timeout = 5"
    ),
)
@for_each(_checked_backends)
def check_timeout(backend: PgpoolBackend) -> Iterator[Problem]:
    """Report a ``health_check_timeout`` of 100 s or more, or of 0, which turns the timeout off."""
    if not 0 < backend.health_value("health_check_timeout") < _LONG_TIMEOUT_S:
        yield Problem(backend.health_setting("health_check_timeout"))


@ReviewRule(
    name="pgpool-no-retries",
    title="One failed health check detaches a server",
    severity="warning",
    summary="{key} is {value}",
    consequence="One failed check detaches a server.",
    correction="Set it to 2 or more.",
    cost="Each retry delays a failover by up to health_check_timeout.",
    source="Pgpool-II's health_check.c, establish_persistent_connection",
    example=RuleExample(
        cluster="pgpool",
        files="pgpool.conf",
        bad="health_check_max_retries = 0",
        good="health_check_max_retries = 2",
    ),
)
@for_each(_checked_backends)
def check_retries(backend: PgpoolBackend) -> Iterator[Problem]:
    """Report health checks without retries, which is Pgpool-II's default."""
    if backend.health_value("health_check_max_retries") == 0:
        yield Problem(backend.health_setting("health_check_max_retries"))


@ReviewRule(
    name="pgpool-slow-retries",
    title="Pgpool-II repeats a failed health check for a long time",
    severity="warning",
    summary="health_check_max_retries and health_check_retry_delay add up to {seconds} s",
    consequence="A failover can wait that long.",
    correction="Lower {key} to fit the downtime that you can accept.",
    cost="A shorter interruption then detaches a server.",
    source="Pgpool-II's health_check.c, establish_persistent_connection",
    example=RuleExample(
        cluster="pgpool",
        files="pgpool.conf",
        bad="health_check_max_retries = 10\nhealth_check_retry_delay = 30",
        good="health_check_max_retries = 3\nhealth_check_retry_delay = 1",
    ),
)
def check_retry_time(deployment: Deployment) -> Iterator[Problem]:
    """Report health check retries whose delays add up to a minute or more.

    The finding points at the retry count or the retry delay, whichever is larger.
    """
    keys = ("health_check_max_retries", "health_check_retry_delay")
    for backend in _checked_backends(deployment):
        retries, delay_s = map(backend.health_value, keys)
        if retries * delay_s >= _SLOW_S:
            larger = max(keys, key=backend.health_value)
            yield Problem(backend.health_setting(larger), {"seconds": retries * delay_s})


@ReviewRule(
    name="pgpool-no-failover",
    title="Pgpool-II promotes no standby",
    severity="warning",
    summary="failover_command is missing or does nothing",
    consequence="No standby is promoted, unless another program does that.",
    correction="Set it to a script that fences the old primary and promotes a standby.",
    cost="With asynchronous replication, an automatic failover can lose commits.",
    source="Pgpool-II's pgpool_main.c, trigger_failover_command",
    example=RuleExample(cluster="pgpool", files="pgpool.conf", bad="failover_command = ''", good=_FAILOVER),
    settled_by="primary-power-off",
)
def check_failover_command(deployment: Deployment) -> Iterator[Problem]:
    """Report a missing ``failover_command``, without which Pgpool-II only detaches a failed primary."""
    if _has_other_manager(deployment):
        return
    for pgpool in deployment.pgpools:
        with skipping_unknown:
            if pgpool.uses_streaming and not pgpool.has_failover_command and not pgpool.follows_endpoint:
                yield Problem(pgpool["failover_command"])


@ReviewRule(
    name="pgpool-two-managers",
    title="Pgpool-II and another manager may both promote",
    severity="warning",
    summary="failover_command is set, although the nodes have another manager",
    consequence="If both promote a standby, there can be two primaries.",
    correction="Let only one of them promote.",
    source="Pgpool-II's pgpool_main.c, trigger_failover_command",
    example=RuleExample(
        cluster="repmgr",
        files="pgpool.conf",
        bad=_FAILOVER,
        good="failover_command = 'logger a server has failed'",
        given=[("pgpool.conf", "", "\n".join(f"backend_hostname{n} = '10.0.0.{n + 1}'" for n in range(3)))],
    ),
)
def check_one_manager(deployment: Deployment) -> Iterator[Problem]:
    """Report a ``failover_command`` in a cluster where Patroni or repmgr also promotes standbys.

    repmgr with manual failover is exempt, because it leaves the decision to Pgpool-II.
    """
    if deployment.configured("patroni") or any(node.may_lead for node in deployment.repmgr_nodes):
        yield from (
            Problem(pgpool["failover_command"])
            for pgpool in deployment.pgpools
            if pgpool.has_failover_command
        )


@ReviewRule(
    name="pgpool-no-successor",
    title="failover_command is not told which standby to promote",
    severity="warning",
    summary="failover_command passes neither %H nor %m",
    consequence="The command is not told which standby to promote.",
    correction="Pass %H, unless the script chooses a standby itself.",
    source="Pgpool-II's pgpool_main.c, trigger_failover_command",
    example=RuleExample(
        cluster="pgpool",
        files="pgpool.conf",
        bad="failover_command = '/etc/failover.sh %d %h'",
        good="failover_command = '/etc/failover.sh %d %P %H'",
        replaces=_FAILOVER,
    ),
    settled_by="primary-power-off",
)
@for_each(promoting)
def check_successor(pgpool: PgpoolInstance) -> Iterator[Problem]:
    """Report a ``failover_command`` whose placeholders do not name the standby to promote.

    A command without any placeholder is exempt, because that script must inspect the cluster itself. So is a
    pair of servers, which leaves no choice.
    """
    command = pgpool["failover_command"]
    if len(pgpool.backends) > 2 and "%" in command.text and not re.search("%[Hm]", command.text):
        yield Problem(command)


@ReviewRule(
    name="pgpool-no-follow",
    title="The other standbys do not follow a new primary",
    severity="warning",
    summary="follow_primary_command is {value}",
    consequence="After a failover, the other standbys keep following the old primary.",
    correction="Set it to a script that points a standby to the new primary.",
    cost="Pgpool-II then detaches the other standbys in a failover, so the script must attach them again.",
    source="Pgpool-II's pgpool_main.c, exec_follow_primary_command",
    example=RuleExample(
        cluster="pgpool",
        files="pgpool.conf",
        bad="follow_primary_command = ''",
        good="follow_primary_command = '/etc/follow_primary.sh %d %h %H'",
    ),
    duty=FOLLOWS,
)
@for_each(promoting)
def check_follow_command(pgpool: PgpoolInstance) -> Iterator[Problem]:
    """Report a missing ``follow_primary_command`` in a cluster of three or more servers.

    With two servers, a failover leaves no other standby to repoint.
    """
    has_command = pgpool["follow_primary_command"].text or pgpool["follow_master_command"].text
    if pgpool.uses_streaming and len(pgpool.backends) > 2 and not has_command:
        yield Problem(pgpool["follow_primary_command"])


@ReviewRule(
    name="pgpool-flag",
    title="A backend's flag prevents its failover",
    severity="error",
    summary="{key} is {value}",
    consequence="Pgpool-II does not move writes away from this server when it fails.",
    correction="Set it to ALLOW_TO_FAILOVER.",
    cost="Pgpool-II then detaches this server, and runs failover_command, whenever its health check fails.",
    source="Pgpool-II's pool_internal_comms.c, degenerate_backend_set_ex; pgpool_main.c, find_primary_node",
    example=RuleExample(
        cluster="pgpool",
        files="pgpool.conf",
        bad="backend_flag0 = 'DISALLOW_TO_FAILOVER'",
        good="backend_flag0 = 'ALLOW_TO_FAILOVER'",
    ),
)
@for_each(promoting)
def check_flags(pgpool: PgpoolInstance) -> Iterator[Problem]:
    """Report a ``backend_flag`` that prevents a failover, although Pgpool-II is meant to promote.

    DISALLOW_TO_FAILOVER and ALWAYS_PRIMARY are meant for servers that another program fails over.
    """
    for flag in (backend["backend_flag"] for backend in pgpool.backends):
        # This Pgpool-II appears to leave failover to a service that moves the primary's address, as Aurora
        # does. The flags may then be intended, and failover_command may be a leftover.
        if pgpool.follows_endpoint:
            yield Problem(flag, is_certain=False)
        elif "disallow" in flag.word:
            yield Problem(flag)  # no fix, because the server may be held back on purpose
        elif "always" in flag.word:
            yield Problem(flag, fix=flag.set_to("ALLOW_TO_FAILOVER"))


@ReviewRule(
    name="pgpool-no-role-check",
    title="Pgpool-II has no login with which to find the primary",
    severity="warning",
    summary="{key} is {value}",
    consequence="Pgpool-II needs this login to find the primary.",
    correction="Name a role that belongs to pg_monitor.",
    source="Pgpool-II's pgpool_main.c, find_primary_node",
    example=RuleExample(
        cluster="pgpool", files="pgpool.conf", bad="sr_check_user = 'nobody'", good="sr_check_user = 'pgpool'"
    ),
)
@for_each(promoting)
def check_role_login(pgpool: PgpoolInstance) -> Iterator[Problem]:
    """Report an ``sr_check_user`` that is empty or ``nobody``, so Pgpool-II cannot find the primary.

    Older releases default to ``nobody``, a role that rarely exists. Newer releases have no default.
    """
    if pgpool.uses_streaming and pgpool.value("sr_check_user") in ("", "nobody"):
        yield Problem(pgpool["sr_check_user"])


@ReviewRule(
    name="pgpool-hasty-failover",
    title="One broken connection detaches a server",
    severity="warning",
    summary="{key} is on",
    consequence="{cause} then detaches a healthy server, or fails it over, without the health check's retries.",
    correction="Set it to off, once health checks are on.",
    cost="Clients get errors until the health check notices that a server has really failed.",
    usual_words={"cause": "A brief network error, or one dropped connection,"},
    source="Pgpool-II's pool_stream.c, pool_read; its manual, failover_on_backend_error",
    example=RuleExample(
        cluster="pgpool",
        files="pgpool.conf",
        bad="failover_on_backend_error = on",
        good="failover_on_backend_error = off",
    ),
)
@each_pgpool
def check_failover_triggers(pgpool: PgpoolInstance) -> Iterator[Problem]:
    """Report settings that detach a server after one broken connection, without a health check.

    ``failover_on_backend_error`` is on by default, and was named ``fail_over_on_backend_error`` before 4.0.
    """
    if all("DISALLOW_TO_FAILOVER" in backend.flags for backend in pgpool.backends):
        return
    key = (
        "fail_over_on_backend_error" if pgpool["fail_over_on_backend_error"] else "failover_on_backend_error"
    )
    if pgpool.is_on(key):
        yield Problem(pgpool[key])
    if pgpool.is_on("failover_on_backend_shutdown"):
        yield Problem(pgpool["failover_on_backend_shutdown"], {"cause": "A call of pg_terminate_backend"})
