"""Review rules for the commands in repmgr.conf, such as ``promote_command`` and ``follow_command``."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final

from outlast._internal.deployment.commands import does_nothing, invocations
from outlast._internal.deployment.formats.settings import FileSetting
from outlast._internal.deployment.formats.unknown import is_known
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.model.repmgr import RepmgrNode
from outlast._internal.review.rule import FOLLOWS, TAKES_OVER, Problem, ReviewRule, RuleExample
from outlast._internal.review.subjects import each_repmgr, known_to

_PROMOTE: Final = "promote_command='repmgr standby promote'"
_FOLLOW: Final = "follow_command='repmgr standby follow --upstream-node-id=%n'"


def _automatic(deployment: Deployment, key: str) -> list[FileSetting]:
    """Return the setting ``key`` of every data node that has ``failover=automatic``."""
    nodes = known_to(lambda node: node.is_automatic and not node.is_witness, deployment.repmgr_nodes)
    return [node[key] for node in nodes if is_known(node[key])]


def _is_single(command: str) -> bool:
    return re.search("[;&|]", command) is None


def _runs(command: str, action: str) -> bool:
    """Return whether a command contains ``standby ACTION``. The match is case-insensitive, as in repmgr."""
    return re.search(rf"(?i)\bstandby\s+{action}\b", command) is not None


def _is_idle(command: str) -> bool:
    return does_nothing(command) or (_is_single(command) and "--dry-run" in command.split())


@ReviewRule(
    name="repmgr-no-promote",
    title="repmgrd has no promote_command",
    severity="error",
    summary="failover is automatic, but promote_command is {value}",
    consequence="repmgrd does not start. service_promote_command is no substitute, because repmgrd never runs it.",
    correction="Set it to a command that runs repmgr standby promote.",
    source="repmgr's repmgrd-physical.c, do_physical_node_check",
    example=RuleExample(
        cluster="repmgr",
        files="repmgr2.conf",
        bad="service_promote_command='sudo pg_ctlcluster 16 main promote'",
        good=_PROMOTE,
    ),
)
@each_repmgr
def check_promote_is_set(node: RepmgrNode) -> Iterator[Problem]:
    """Report a node with automatic failover and no ``promote_command``. repmgrd requires it even on a witness."""
    if node.is_automatic and not node["promote_command"].text:
        yield Problem(node["promote_command"])


@ReviewRule(
    name="repmgr-no-follow",
    title="repmgrd has no follow_command",
    severity="error",
    summary="failover is automatic, but follow_command is {value}",
    consequence="repmgrd does not start.",
    correction="Set it to a command that runs repmgr standby follow --upstream-node-id=%n.",
    source="repmgr's repmgrd-physical.c, do_physical_node_check",
    example=RuleExample(cluster="repmgr", files="repmgr2.conf", bad="follow_command=''", good=_FOLLOW),
)
@each_repmgr
def check_follow_is_set(node: RepmgrNode) -> Iterator[Problem]:
    """Report a node with automatic failover and no ``follow_command``. repmgrd requires it even on a witness."""
    if node.is_automatic and not node["follow_command"].text and not node.is_before_4:
        yield Problem(node["follow_command"])


@ReviewRule(
    name="repmgr-idle-promote",
    title="promote_command does nothing",
    severity="error",
    summary="promote_command does nothing",
    consequence="If this node wins an election, the cluster has no primary.",
    correction="Set it to a command that runs repmgr standby promote, without --dry-run.",
    source="repmgr's repmgrd-physical.c, promote_self",
    example=RuleExample(
        cluster="repmgr",
        files="repmgr2.conf",
        bad="promote_command='repmgr standby promote --dry-run'",
        good=_PROMOTE,
    ),
    duty=TAKES_OVER,
)
@each_repmgr
def check_promote_acts(node: RepmgrNode) -> Iterator[Problem]:
    """Report a ``promote_command`` that does nothing.

    A node that cannot win an election is not reported, because it never runs the command.
    """
    if node.may_lead and _is_idle(node["promote_command"].text):
        yield Problem(node["promote_command"])


@ReviewRule(
    name="repmgr-idle-follow",
    title="follow_command does nothing",
    severity="warning",
    summary="follow_command does nothing",
    consequence="This node does not follow a new primary.",
    correction="Set it to a command that runs repmgr standby follow --upstream-node-id=%n.",
    source="repmgr's repmgrd-physical.c, follow_new_primary",
    example=RuleExample(
        cluster="repmgr", files="repmgr2.conf", bad="follow_command='/bin/true'", good=_FOLLOW
    ),
    duty=FOLLOWS,
)
def check_follow_acts(deployment: Deployment) -> Iterator[Problem]:
    """Report a ``follow_command`` that does nothing, so that the standby would not follow a new primary."""
    for command in _automatic(deployment, "follow_command"):
        if _is_idle(command.text):
            yield Problem(command)


@ReviewRule(
    name="repmgr-follow-promotes",
    title="follow_command promotes the node",
    severity="error",
    summary="follow_command runs standby promote",
    consequence="This node does not follow a new primary, and can become a second one.",
    correction="Run repmgr standby follow --upstream-node-id=%n.",
    source="repmgr's repmgrd-physical.c, follow_new_primary",
    example=RuleExample(
        cluster="repmgr", files="repmgr2.conf", bad="follow_command='repmgr standby promote'", good=_FOLLOW
    ),
    duty=FOLLOWS,
)
def check_follow_does_not_promote(deployment: Deployment) -> Iterator[Problem]:
    """Report a ``follow_command`` that promotes the node. The standbys that lose an election run this command."""
    for command in _automatic(deployment, "follow_command"):
        if _is_single(command.text) and _runs(command.text, "promote") and not _is_idle(command.text):
            yield Problem(command)


@ReviewRule(
    name="repmgr-other-promote",
    title="promote_command bypasses repmgr",
    severity="warning",
    summary="promote_command does not run repmgr standby promote",
    consequence="repmgr does not record a new primary, so the other nodes may not follow it.",
    correction="Set it to a command that runs repmgr standby promote. Put any other way to promote in "
    "service_promote_command.",
    source="repmgr's repmgrd-physical.c, the comment in do_physical_node_check",
    example=RuleExample(
        cluster="repmgr",
        files="repmgr2.conf",
        bad="promote_command='pg_ctl promote -D /srv/data'",
        good=_PROMOTE,
    ),
)
def check_promote_uses_repmgr(deployment: Deployment) -> Iterator[Problem]:
    """Report a ``promote_command`` that calls pg_ctl, pg_promote() or ``standby follow`` directly.

    Only ``repmgr standby promote`` records the new primary in repmgr's tables. A command that calls a script is not
    reported, because the script may run ``repmgr standby promote``.
    """
    for command in _automatic(deployment, "promote_command"):
        bypasses = re.search(r"\b(pg_ctl(cluster)?\s|pg_promote\s*\()", command.text)
        if _is_single(command.text) and (bypasses or _runs(command.text, "follow")):
            yield Problem(command)


@ReviewRule(
    name="repmgr-follow-target",
    title="follow_command does not name the new primary",
    severity="warning",
    summary="follow_command lacks --upstream-node-id=%n",
    consequence="Without the option, the node can follow the old primary if that returns. With a fixed ID, it does "
    "not follow the new primary.",
    correction="Set the option to %n.",
    source="repmgr's manual, doc/repmgrd-configuration.xml, follow_command",
    example=RuleExample(
        cluster="repmgr", files="repmgr2.conf", bad="follow_command='repmgr standby follow'", good=_FOLLOW
    ),
)
def check_follow_target(deployment: Deployment) -> Iterator[Problem]:
    """Report a ``standby follow`` command that lacks ``%n``, repmgrd's placeholder for the new primary's id.

    Without ``--upstream-node-id``, repmgr searches for a primary itself and may find the old one. In a pair, no
    standby is left to run the command, and repmgr 3 has no such placeholder.
    """
    if deployment.is_repmgr_pair or any(node.is_before_4 for node in deployment.repmgr_nodes):
        return
    for command in _automatic(deployment, "follow_command"):
        if _runs(command.text, "follow") and "%n" not in command.text:
            yield Problem(command)


@ReviewRule(
    name="repmgr-validation",
    title="failover_validation_command always fails",
    severity="error",
    summary="failover_validation_command always fails",
    consequence="If this node wins an election, it is not promoted.",
    correction="Correct or remove the command.",
    source="repmgr's repmgrd-physical.c, do_election and execute_failover_validation_command",
    example=RuleExample(
        cluster="repmgr",
        files="repmgr2.conf",
        bad="failover_validation_command='/bin/false'",
        good="failover_validation_command='/usr/local/bin/may-promote %n'",
    ),
    duty=TAKES_OVER,
)
@each_repmgr
def check_validation(node: RepmgrNode) -> Iterator[Problem]:
    """Report a ``failover_validation_command`` that always fails, which prevents the node's promotion."""
    command = node["failover_validation_command"]
    if node.may_lead and re.fullmatch(r"(\S*/)?false|exit +[1-9]\d?", command.text.strip()):
        yield Problem(command)


@ReviewRule(
    name="repmgr-no-sudo",
    title="A command runs systemctl without sudo",
    severity="warning",
    summary="{key} runs systemctl without sudo",
    consequence="repmgr does not run as root, so the command fails unless polkit allows it.",
    correction="Put sudo in front, and allow the command in sudoers.",
    source="repmgr's manual, doc/configuration-file-service-commands.xml",
    example=RuleExample(
        cluster="repmgr",
        files="repmgr2.conf",
        bad="service_stop_command='systemctl stop postgresql'",
        good="service_stop_command='sudo systemctl stop postgresql'",
    ),
)
@each_repmgr
def check_sudo(node: RepmgrNode) -> Iterator[Problem]:
    """Report a command that starts with systemctl, without sudo. Normally only root may control system services."""
    for key, command in node.settings.entries.items():
        call = next(invocations(command.text), None) if key.endswith("_command") else None
        if (
            call
            and call.program.endswith("systemctl")
            and not call.sudo_user
            and "--user" not in call.arguments
        ):
            yield Problem(command)
