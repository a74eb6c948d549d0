"""Rules for the watchdog, which resets a primary whose Patroni has stopped."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final

from outlast._internal.deployment.model.patroni import PatroniNode
from outlast._internal.results.history.duties import TAKES_OVER
from outlast._internal.review.rule import Problem, ReviewRule, RuleExample
from outlast._internal.review.subjects import each_patroni

_OFF: Final = ("off", "disable", "disabled")


@ReviewRule(
    name="patroni-watchdog",
    title="A watchdog is not required",
    severity="warning",
    summary="watchdog.mode is {value}, so a node can be the primary without a watchdog",
    consequence="If Patroni dies or hangs there, PostgreSQL keeps running as a second primary.",
    correction="Give each host a watchdog device, and set watchdog.mode to required.",
    cost="A host is reset when its Patroni stalls, and a node whose device fails is never promoted.",
    source="Patroni's watchdog/base.py, Watchdog._activate",
    example=RuleExample(
        cluster="patroni",
        files="db*.yml",
        bad="watchdog:\n  mode: automatic",
        good="watchdog:\n  mode: required",
    ),
    is_trade_off=True,
)
@each_patroni
def check_watchdog(node: PatroniNode) -> Iterator[Problem]:
    """Report a node that does not require a watchdog.

    In the default mode, Patroni runs without a watchdog if it cannot open the device.
    """
    if node.local.watchdog_mode != "required":
        yield Problem(node.local.settings["watchdog.mode"])


@ReviewRule(
    name="patroni-watchdog-mode",
    title="Patroni does not know the watchdog's mode",
    severity="warning",
    summary="watchdog.mode is {value}, which Patroni takes for off",
    consequence="Patroni does not use the watchdog, even if the host has one.",
    correction="Set it to required, automatic or off.",
    source="Patroni's watchdog/base.py, parse_mode",
    example=RuleExample(
        cluster="patroni", files="db*.yml", bad="watchdog:\n  mode: on", good="watchdog:\n  mode: required"
    ),
)
@each_patroni
def check_watchdog_mode(node: PatroniNode) -> Iterator[Problem]:
    """Report an invalid ``watchdog.mode``, which Patroni treats as off, with only a logged warning."""
    mode = node.local.settings["watchdog.mode"]
    if mode and node.local.watchdog_mode == "off" and mode.word not in _OFF:
        yield Problem(mode)


@ReviewRule(
    name="patroni-watchdog-margin",
    title="The watchdog would fire before Patroni's next loop",
    severity="error",
    summary="{key} is {value}, which makes the watchdog's timeout shorter than loop_wait",
    consequence="Patroni does not use the watchdog. If one is required, the node cannot be the primary.",
    correction="Keep safety_margin + loop_wait within ttl. The default is 5.",
    source="Patroni's watchdog/base.py, timing_slack and is_healthy",
    example=RuleExample(
        cluster="patroni",
        files="db*.yml",
        bad="watchdog:\n  safety_margin: 25",
        good="watchdog:\n  safety_margin: 5",
        replaces="watchdog:",
    ),
)
@each_patroni
def check_safety_margin(node: PatroniNode) -> Iterator[Problem]:
    """Report a watchdog timeout below ``loop_wait``. Patroni feeds the watchdog from its HA loop."""
    timing, mode = node.dynamic.timing, node.local.watchdog_mode
    margin = node.local.settings["watchdog.safety_margin"]
    if mode != "off" and node.local.watchdog_timeout_s(timing["ttl"]) < timing["loop_wait"]:
        fix = margin.set_to(5) if timing["ttl"] - 5 >= timing["loop_wait"] else None
        is_known = all(node.dynamic.settings[key].is_certain for key in timing)
        yield Problem(margin, fix=fix, is_certain=mode == "required" and is_known)


@ReviewRule(
    name="patroni-watchdog-device",
    title="The watchdog has an unusual path",
    severity="warning",
    summary="watchdog.device is {value}",
    consequence="Unless that is a watchdog device, this node cannot be the primary.",
    correction="Use /dev/watchdog.",
    source="Patroni's watchdog/linux.py, from_config; watchdog/base.py, is_healthy",
    example=RuleExample(
        cluster="patroni",
        files="db*.yml",
        bad="watchdog:\n  device: /dev/softdog",
        good="watchdog:\n  device: /dev/watchdog",
        replaces="watchdog:",
    ),
    duty=TAKES_OVER,
)
@each_patroni
def check_watchdog_device(node: PatroniNode) -> Iterator[Problem]:
    """Report a required watchdog whose device is not /dev/watchdog or /dev/watchdogN, as Linux names them."""
    is_usual = re.fullmatch(r"/dev/watchdog\d*", node.local.watchdog_device)
    if node.local.watchdog_mode == "required" and not is_usual:
        yield Problem(node.local.settings["watchdog.device"])
