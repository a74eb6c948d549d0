"""Rules for how long Patroni waits, and for how far behind a standby may be."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from outlast._internal.base.wording import joined
from outlast._internal.deployment.formats.patroni import parse_int
from outlast._internal.deployment.formats.unknown import skipping_unknown
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.model.patroni_dynamic import (
    PatroniDynamicConfig,
    effective_timing,
)
from outlast._internal.review.rule import Problem, ReviewRule
from outlast._internal.review.rules.deployment.shared import PATRONI_TIMING
from outlast._internal.review.subjects import each_dynamic
from outlast._internal.systems.patroni.rules.examples import (
    ASYNCHRONOUS,
    dynamic_example,
)

_LONG_TTL_S: Final = 60
_USUAL_START_TIMEOUT_S: Final = 300
_SMALL_LAG_BYTES: Final = 10_000
_LARGE_LAG_BYTES: Final = 100_000_000


@PATRONI_TIMING
@each_dynamic
def check_timing_rule(dynamic: PatroniDynamicConfig) -> Iterator[Problem]:
    """Report a ``ttl``, ``loop_wait`` or ``retry_timeout`` that is outside Patroni's limits.

    Patroni 3.2 and later adjust such values, with only a log message.
    """
    asked = dynamic.asked_timing
    changed = {key: used for key, used in effective_timing(asked).items() if used != asked[key]}
    if not changed:
        return
    values = joined([f"{key} {used}" for key, used in changed.items()])
    effect = f"It runs with {values} instead."
    if dynamic.timing == asked:
        effect = f"Patroni {dynamic.version} does not check this, but from 3.2 on it runs with {values}."
    yield Problem(
        dynamic.settings[next(iter(changed))] or dynamic.settings["ttl"], {**asked, "effect": effect}
    )


@ReviewRule(
    name="patroni-timing-unit",
    title="A timeout is not a plain number",
    severity="error",
    summary="{key} is {value}, which is not a plain number",
    consequence="Patroni cannot apply the dynamic configuration.",
    correction="Give the seconds without a unit.",
    source="Patroni's config.py, set_dynamic_configuration",
    example=dynamic_example("    ttl: 30s", "    ttl: 30"),
)
@each_dynamic
def check_timeout_values(dynamic: PatroniDynamicConfig) -> Iterator[Problem]:
    """Report a ``ttl``, ``loop_wait`` or ``retry_timeout`` that Patroni cannot convert with ``int()``."""
    for setting in dynamic.invalid_timeouts:
        seconds = parse_int(setting.value, "s")
        yield Problem(setting, fix=setting.set_to(seconds) if seconds else None)


@ReviewRule(
    name="patroni-long-ttl",
    title="The leader key lives long",
    severity="warning",
    summary="ttl is {value}",
    consequence="A failover starts up to {value} s after the primary's host fails.",
    correction="Lower ttl to 30, and keep loop_wait + 2 × retry_timeout within it.",
    cost="A shorter outage of the DCS or the network then causes a failover.",
    source="Patroni's ha.py, which starts the leader race only once the key has expired",
    example=dynamic_example("    ttl: 120", "    ttl: 30"),
)
@each_dynamic
def check_ttl(dynamic: PatroniDynamicConfig) -> Iterator[Problem]:
    """Report a ``ttl`` of a minute or more. After a host fails, standbys wait for the key to expire."""
    if dynamic.timing["ttl"] >= _LONG_TTL_S:
        yield Problem(dynamic.settings["ttl"])


def _start_timeout_rule(name: str, key: str) -> ReviewRule:
    return ReviewRule(
        name=name,
        title=f"{key} is long",
        severity="warning",
        summary=f"{key} is {{value}}",
        consequence="Patroni waits that many seconds for a crashed primary before it fails over.",
        correction="Lower it to the downtime that you can accept.",
        cost="Patroni may then fail over when crash recovery would have finished, which can lose asynchronous commits.",
        source="Patroni's global_config.py, primary_start_timeout",
        example=dynamic_example(f"    {key}: 900", f"    {key}: 60"),
    )


def _long_start_timeouts(deployment: Deployment, key: str) -> Iterator[Problem]:
    for dynamic in deployment.patroni.reviewed_dynamics:
        with skipping_unknown:
            timeout_s, setting = dynamic.primary_start_timeout_s, dynamic.settings[key]
            if timeout_s > _USUAL_START_TIMEOUT_S and parse_int(setting.value) == timeout_s:
                yield Problem(setting)


@_start_timeout_rule("patroni-start-timeout", "primary_start_timeout")
def check_primary_start_timeout(deployment: Deployment) -> Iterator[Problem]:
    """Report a ``primary_start_timeout`` above the default of 300 s."""
    return _long_start_timeouts(deployment, "primary_start_timeout")


@_start_timeout_rule("patroni-master-timeout", "master_start_timeout")
def check_master_start_timeout(deployment: Deployment) -> Iterator[Problem]:
    """Report a ``master_start_timeout`` above 300 s. Patroni 2 uses this name for the setting."""
    return _long_start_timeouts(deployment, "master_start_timeout")


@ReviewRule(
    name="patroni-small-lag",
    title="Almost no lag is allowed at a failover",
    severity="warning",
    summary="maximum_lag_on_failover is only {value} bytes",
    consequence="If the primary dies with unreplicated WAL, no standby may be promoted.",
    correction="Use the default, 1048576.",
    cost="An asynchronous standby that lacks that much more WAL can then be promoted.",
    source="Patroni's ha.py, is_lagging",
    example=dynamic_example("    maximum_lag_on_failover: 0", "    maximum_lag_on_failover: 1048576"),
)
@each_dynamic
def check_small_lag(dynamic: PatroniDynamicConfig) -> Iterator[Problem]:
    """Report a very small ``maximum_lag_on_failover``. The limit also applies in synchronous mode."""
    if dynamic.maximum_lag_on_failover_bytes < _SMALL_LAG_BYTES:
        yield Problem(dynamic.settings["maximum_lag_on_failover"])


@ReviewRule(
    name="patroni-large-lag",
    title="A standby that is far behind can be promoted",
    severity="warning",
    summary="maximum_lag_on_failover is {value} bytes",
    consequence="A failover can lose that much WAL.",
    correction="Use the default, 1048576.",
    cost="If all standbys are further behind, none is promoted.",
    source="Patroni's ha.py, is_lagging",
    example=dynamic_example(
        "    maximum_lag_on_failover: 1073741824", "    maximum_lag_on_failover: 1048576", ASYNCHRONOUS
    ),
)
@each_dynamic
def check_large_lag(dynamic: PatroniDynamicConfig) -> Iterator[Problem]:
    """Report a ``maximum_lag_on_failover`` of 100 MB or more with asynchronous replication.

    Synchronous mode is exempt, because an automatic failover then promotes a synchronous standby.
    """
    if dynamic.maximum_lag_on_failover_bytes >= _LARGE_LAG_BYTES and not dynamic.is_synchronous:
        yield Problem(dynamic.settings["maximum_lag_on_failover"])


@ReviewRule(
    name="patroni-lag-unit",
    title="The allowed lag has a unit",
    severity="warning",
    summary="{key} is {value}",
    consequence="Patroni accepts no unit here, and uses 1048576 instead.",
    correction="Give the value in bytes.",
    source="Patroni's global_config.py, maximum_lag_on_failover",
    example=dynamic_example("    maximum_lag_on_failover: 16MB", "    maximum_lag_on_failover: 16777216"),
)
@each_dynamic
def check_lag_unit(dynamic: PatroniDynamicConfig) -> Iterator[Problem]:
    """Report a ``maximum_lag_on_failover`` with a unit, for which Patroni silently uses its default."""
    lag = dynamic.settings["maximum_lag_on_failover"]
    if lag.text[:1].isdigit() and parse_int(lag.value) is None:
        yield Problem(lag)


@ReviewRule(
    name="patroni-sync-lag",
    title="Almost no lag is allowed on a synchronous standby",
    severity="warning",
    summary="{key} is only {value} bytes",
    consequence="Under load, Patroni keeps replacing the synchronous standby.",
    correction="Remove the setting.",
    cost="A slow synchronous standby is then kept, and slows every commit.",
    source="Patroni's postgresql/sync.py, current_state",
    example=dynamic_example("    maximum_lag_on_syncnode: 100", "    maximum_lag_on_syncnode: -1"),
)
@each_dynamic
def check_sync_lag(dynamic: PatroniDynamicConfig) -> Iterator[Problem]:
    """Report a very small ``maximum_lag_on_syncnode``. Zero or less turns the limit off."""
    if dynamic.is_synchronous and 0 < dynamic.maximum_lag_on_syncnode_bytes < _SMALL_LAG_BYTES:
        yield Problem(dynamic.settings["maximum_lag_on_syncnode"])
