"""Review rules for whether and when repmgrd fails over, and for what happens to the old primary."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final

from outlast._internal.deployment.formats.unknown import skipping_unknown
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.model.program_files import ScriptCall
from outlast._internal.deployment.model.protections import is_repmgr_delayed
from outlast._internal.deployment.model.repmgr import RepmgrNode
from outlast._internal.review.rule import Problem, ReviewRule, RuleExample
from outlast._internal.review.rules.deployment.shared import NEVER_PROMOTED, NO_CANDIDATE
from outlast._internal.review.subjects import each_repmgr, for_each, known_to
from outlast._internal.systems.repmgr.conf_values import attempts_for_consensus, fence_timeouts_s

_MODES: Final = ("automatic", "manual")
_SLOW_S: Final = 60
_PROMOTES: Final = re.compile(r"(?m)^[^#\n]*(?:\b(?:standby|pg_ctl\w*)\b.*\bpromote\b|\bpg_promote\b)")
_OTHER_MANAGERS: Final = re.compile(r"pacemaker|corosync|pg_?auto_?(ctl|failover)|stolon|edb-efm")
"""Matches the file paths of other failover managers, whose configuration the review cannot parse."""
_SAFEGUARDS_SINCE: Final = "4.4"
"""The first release with primary_visibility_consensus and child_nodes_disconnect_command."""
_FENCE: Final = "child_nodes_disconnect_command='/usr/local/bin/stop-postgres'"
_COUNT_WITNESS: Final = "child_nodes_connected_include_witness"


def _has_all_nodes(deployment: Deployment) -> bool:
    return deployment.node_count == len(deployment.repmgr_nodes) > 1


def _data_nodes(deployment: Deployment) -> list[RepmgrNode]:
    return [node for node in deployment.repmgr_nodes if not node.is_witness]


def _automatic_nodes(deployment: Deployment) -> list[RepmgrNode]:
    return known_to(lambda node: node.is_automatic, _data_nodes(deployment))


def _nodes_with_safeguards(deployment: Deployment) -> list[RepmgrNode]:
    """Return the nodes with automatic failover, except those whose repmgr is known to predate ``_SAFEGUARDS_SINCE``."""
    nodes = _automatic_nodes(deployment)
    return [node for node in nodes if not node.is_older_than(_SAFEGUARDS_SINCE)]


def _member_count(deployment: Deployment) -> int:
    """Return a lower bound on the number of servers in the cluster, including a witness."""
    return max(len(deployment.repmgr_nodes), deployment.node_count)


def _reconnection_s(node: RepmgrNode) -> int:
    """Return the minimum time that a standby spends reconnecting to its primary before it starts a failover.

    There is no pause after the last attempt, hence the subtraction.
    """
    return (node.number("reconnect_attempts") - 1) * node.number("reconnect_interval")


def _spare_child(deployment: Deployment, node: RepmgrNode) -> str:
    """Return an addition to the advice about ``child_nodes_disconnect_command``, or "".

    It names the settings that keep that command from stopping the primary when only one standby is lost.
    """
    children = _member_count(deployment) - 1
    also = ""
    if node.required_children(children) >= children:
        also += ", and child_nodes_connected_min_count to 1"
    if children > 2 or node[_COUNT_WITNESS].is_on:
        return also
    if any(other.is_witness for other in deployment.repmgr_nodes):
        return f"{also}, and {_COUNT_WITNESS} to true"
    # repmgr.conf does not mark a node as a witness, so the cluster may have a witness that the review missed.
    return f"{also}. If one of the three nodes is a witness, also turn on {_COUNT_WITNESS}"


def _candidate_count(deployment: Deployment) -> int:
    nodes = deployment.repmgr_nodes
    return len(nodes) - len(known_to(lambda node: not node.may_lead, nodes))


def _notify_scripts(deployment: Deployment) -> list[ScriptCall]:
    """Return the scripts that keepalived runs when its host takes over the virtual IP address."""
    calls = (call for call in deployment.script_calls if call.at.kind == "keepalived")
    return [call for call in calls if call.at.key in ("notify", "notify_master")]


def _another_promotes(deployment: Deployment) -> bool:
    """Return whether Patroni, Pgpool-II or a keepalived script is configured to perform the failover."""
    if deployment.configured("patroni") or any(pgpool.has_failover_command for pgpool in deployment.pgpools):
        return True
    return any(call.script and _PROMOTES.search(call.script.text) for call in _notify_scripts(deployment))


def _another_may_promote(deployment: Deployment) -> bool:
    """Return whether the failover might be done by an unreadable keepalived script or an unsupported manager."""
    if any(call.script is None for call in _notify_scripts(deployment)):
        return True
    own_paths = (path for host in deployment.stack.hosts for path in host.files if host.origin_of(path))
    return any(map(_OTHER_MANAGERS.search, own_paths))


def _barred(deployment: Deployment) -> Iterator[Problem]:
    """Yield a problem for each data node that repmgrd never promotes, located at the setting that prevents it.

    Yield nothing if another program performs the failover, because repmgrd must not compete with that
    program.
    """
    if _another_promotes(deployment):
        return
    is_only_manager = not _another_may_promote(deployment)
    for node in known_to(lambda node: not node.may_lead, _data_nodes(deployment)):
        if node.value("failover") in _MODES:
            at = node["priority"] if node.is_automatic else node["failover"]
            # A node without promote_command and follow_command is meant for manual failover. Offer no fix for
            # it, because its repmgrd would not start with failover=automatic.
            has_commands = bool(node["promote_command"].text and node["follow_command"].text)
            is_mistake = has_commands and is_only_manager
            # Only a missing failover is corrected. What the file states, or a delayed node lacks, may be intended.
            is_forgotten = not at and node.number("priority") > 0 and not is_repmgr_delayed(node, deployment)
            fix = at.set_to("automatic") if is_mistake and is_forgotten else None
            yield Problem(at, fix=fix, is_certain=is_mistake and _has_all_nodes(deployment))


@NO_CANDIDATE
def check_candidates(deployment: Deployment) -> Iterator[Problem]:
    """Report the nodes that cannot be promoted, if fewer than two nodes can."""
    if _candidate_count(deployment) < 2:
        yield from _barred(deployment)


@NEVER_PROMOTED
def check_barred_nodes(deployment: Deployment) -> Iterator[Problem]:
    """Report the nodes with manual failover or priority 0, if at least two other nodes can be promoted."""
    if _candidate_count(deployment) >= 2:
        yield from _barred(deployment)


@ReviewRule(
    name="repmgr-failover-value",
    title="failover has an invalid value",
    severity="error",
    summary="failover is {value}",
    consequence="repmgr refuses the file.",
    correction="Set it to automatic or manual, in lower case.",
    source="repmgr's configfile.c, parse_configuration_item",
    example=RuleExample(
        cluster="repmgr", files="repmgr2.conf", bad="failover=Automatic", good="failover=automatic"
    ),
)
@each_repmgr
def check_failover_value(node: RepmgrNode) -> Iterator[Problem]:
    """Report a ``failover`` value other than ``automatic`` or ``manual``. repmgr compares it case-sensitively."""
    mode = node["failover"]
    is_literal = re.fullmatch(r"[^\W_]*\.?|[a-z][-a-z_ ]+", mode.text)
    if mode and is_literal and mode.text not in _MODES:
        yield Problem(mode, fix=mode.set_to(mode.word) if mode.word in _MODES else None)


@ReviewRule(
    name="repmgr-hasty",
    title="repmgrd gives up on the primary at once",
    severity="warning",
    summary="reconnect_attempts is only {value}",
    consequence="A brief interruption starts a failover.",
    correction="Set it to 3 or more.",
    cost="Each further attempt delays a failover by reconnect_interval.",
    source="repmgr's repmgrd-physical.c, try_primary_reconnect",
    example=RuleExample(
        cluster="repmgr", files="repmgr*.conf", bad="reconnect_attempts=1", good="reconnect_attempts=3"
    ),
)
@for_each(_automatic_nodes)
def check_attempts(node: RepmgrNode) -> Iterator[Problem]:
    """Report ``reconnect_attempts`` of 1 or less. The first attempt follows the failed check without any pause."""
    if node.number("reconnect_attempts") <= 1:
        yield Problem(node["reconnect_attempts"])


@ReviewRule(
    name="repmgr-slow",
    title="repmgrd waits long before a failover",
    severity="warning",
    summary="reconnect_attempts and reconnect_interval add up to about {seconds} s",
    consequence="A failover starts only after that time.",
    correction="Lower {key} to fit the downtime that you can accept.",
    cost="A shorter interruption then starts a failover.",
    source="repmgr's repmgrd-physical.c, try_primary_reconnect",
    example=RuleExample(
        cluster="repmgr", files="repmgr*.conf", bad="reconnect_interval=60", good="reconnect_interval=5"
    ),
)
@for_each(_data_nodes)
def check_reconnection_time(node: RepmgrNode) -> Iterator[Problem]:
    """Report reconnection attempts whose number times their interval exceeds repmgr's default of 60 s.

    The problem is located at ``reconnect_attempts`` or ``reconnect_interval``, whichever is set to the larger
    value.
    """
    seconds = node.number("reconnect_attempts") * node.number("reconnect_interval")
    if seconds > _SLOW_S:
        stated = [key for key in ("reconnect_attempts", "reconnect_interval") if node[key]]
        yield Problem(node[max(stated, key=node.number)], {"seconds": seconds})


@ReviewRule(
    name="repmgr-no-consensus",
    title="A standby does not ask whether others still see the primary",
    severity="warning",
    summary="primary_visibility_consensus is {value}",
    consequence="A standby can be promoted although other nodes still reach the primary.",
    correction="Set it to true on all nodes{also}.",
    usual_words={"also": ""},
    cost="No failover happens while any other node still reaches the primary, even if the clients do not.",
    source="repmgr's repmgrd-physical.c, do_election",
    example=RuleExample(
        cluster="repmgr",
        files="repmgr*.conf",
        bad="primary_visibility_consensus=false",
        good="primary_visibility_consensus=true",
    ),
)
def check_consensus(deployment: Deployment) -> Iterator[Problem]:
    """Report a node with ``primary_visibility_consensus`` off.

    A two-node cluster is exempt, because its standby has no other node to ask.
    """
    if deployment.is_repmgr_pair:
        return
    for node in _nodes_with_safeguards(deployment):
        with skipping_unknown:
            if not node["primary_visibility_consensus"].is_on:
                needed = attempts_for_consensus(
                    node.number("monitor_interval_secs"), node.number("reconnect_interval")
                )
                also = f", and reconnect_attempts to {needed}: with fewer, a crashed primary may never be replaced"
                words = {"also": also} if node.number("reconnect_attempts") < needed else {}
                yield Problem(node["primary_visibility_consensus"], words)


@ReviewRule(
    name="repmgr-two-nodes",
    title="Two nodes fail over without a witness",
    severity="warning",
    summary="failover is automatic, and the files show two nodes and no witness",
    consequence="An isolated standby promotes itself, and the primary keeps running beside it.",
    correction="Add a third node or a witness, with primary_visibility_consensus on for all of them.",
    cost="That takes a third host, and no failover happens while it is down.",
    rollout="",
    source="repmgr's repmgrd-physical.c, do_election: a standby without siblings wins by default",
    example=RuleExample(
        cluster="repmgr pair",
        files="repmgr3-witness.conf",
        bad="# There is no witness.",
        good="node_id=3\nnode_name='witness'\nconninfo='host=10.0.0.3 user=repmgr connect_timeout=2'\n"
        "data_directory='/srv/data'",
    ),
)
def check_two_nodes(deployment: Deployment) -> Iterator[Problem]:
    """Report automatic failover with only two nodes. The standby cannot tell a dead primary from a network failure."""
    if deployment.is_repmgr_pair:
        yield from (Problem(node["failover"]) for node in deployment.repmgr_nodes if node.may_lead)


@ReviewRule(
    name="repmgr-location",
    title="A node is alone in its location",
    severity="warning",
    summary="No other node has this node's location",
    consequence="No failover happens when this node fails as the primary.",
    correction="Put a witness or another node in the same location.",
    cost="That takes a host there. If two nodes share a location without a witness, an isolated standby promotes "
    "itself.",
    source="repmgr's repmgrd-physical.c, do_election",
    example=RuleExample(
        cluster="repmgr", files="repmgr3.conf", bad="location='east'", good="location='default'"
    ),
)
def check_location(deployment: Deployment) -> Iterator[Problem]:
    """Report a promotable node that is the only node in its ``location``.

    repmgrd promotes a standby only if that standby is in the failed primary's location or can reach a node there.
    """
    if not _has_all_nodes(deployment):
        return
    locations = [node.value("location") for node in deployment.repmgr_nodes]
    for node in deployment.repmgr_nodes:
        if node.may_lead and locations.count(node.value("location")) == 1:
            yield Problem(node["location"])


@ReviewRule(
    name="repmgr-no-fencing",
    title="Nothing stops an isolated primary",
    severity="warning",
    summary="child_nodes_disconnect_command is {value}",
    consequence="An isolated primary keeps running beside the new one.",
    correction="Set it to a command that stops PostgreSQL{also}. So that it runs before a standby is promoted, limit "
    "child_nodes_disconnect_timeout to {wait_s}, child_nodes_check_interval to {check_s} and PostgreSQL's "
    "wal_sender_timeout to {sender_s}s.",
    cost="It also stops a healthy primary that loses all other nodes for {wait_s} s, until you start it again. A "
    "standby that stalls for {sender_s} s must connect again.",
    # These values are computed from repmgr's default timeouts.
    usual_words={"also": "", "wait_s": "12", "check_s": "5", "sender_s": "12"},
    rollout="Then reload PostgreSQL, restart repmgrd, and check that its process is new.",
    source="repmgr's repmgrd-physical.c, execute_child_nodes_disconnect_command",
    example=RuleExample(
        cluster="repmgr", files="repmgr*.conf", bad="child_nodes_disconnect_command=''", good=_FENCE
    ),
    is_trade_off=True,
)
def check_fencing(deployment: Deployment) -> Iterator[Problem]:
    """Report a node without a ``child_nodes_disconnect_command``, which fences an isolated primary.

    Clusters with fewer than three members are exempt. With only one standby, the command would stop the primary
    whenever that standby is lost.
    """
    if _member_count(deployment) < 3:
        return
    nodes = _nodes_with_safeguards(deployment)
    for node in nodes:
        with skipping_unknown:
            if node["child_nodes_disconnect_command"].text:
                continue
            # An isolated primary must be stopped before the first standby gives up reconnecting.
            wait_s, check_s, sender_s = fence_timeouts_s(min(map(_reconnection_s, nodes)))
            times = {"wait_s": wait_s, "check_s": check_s, "sender_s": sender_s}
            yield Problem(
                node["child_nodes_disconnect_command"], {"also": _spare_child(deployment, node), **times}
            )


@ReviewRule(
    name="repmgr-fences-healthy-primary",
    title="The loss of one standby fences the primary",
    severity="warning",
    summary="child_nodes_disconnect_command runs as soon as one standby disconnects",
    consequence="If the command stops PostgreSQL, the failure of a standby stops all writes.",
    correction="{remedy}",
    cost="{cost}",
    usual_words={
        "remedy": "Set child_nodes_connected_min_count to 1.",
        "cost": "A primary that still reaches one other node is then not stopped.",
    },
    source="repmgr's repmgrd-physical.c, execute_child_nodes_disconnect_command",
    example=RuleExample(
        cluster="repmgr",
        files="repmgr*.conf",
        bad=f"{_FENCE}\nchild_nodes_connected_min_count=2",
        good=f"{_FENCE}\nchild_nodes_connected_min_count=1",
    ),
    settled_by="standby-power-off",
)
def check_fencing_threshold(deployment: Deployment) -> Iterator[Problem]:
    """Report a fencing command that runs as soon as a single standby disconnects from the primary."""
    if not _has_all_nodes(deployment):
        return
    standbys, others = len(_data_nodes(deployment)) - 1, deployment.node_count - 1
    for node in _data_nodes(deployment):
        with skipping_unknown:
            children = others if node[_COUNT_WITNESS].is_on else standbys
            command = node["child_nodes_disconnect_command"]
            if not command.text or node.required_children(children) < children:
                continue
            if children > 1:
                yield Problem(command)
            elif others > 1:
                yield Problem(command, {"remedy": f"Set {_COUNT_WITNESS} to true."})
            else:
                remedy = f"Add a third node or a witness with {_COUNT_WITNESS}, or remove the command."
                cost = "That takes a third host. Without the command, nothing stops an isolated primary."
                yield Problem(command, {"remedy": remedy, "cost": cost})


@ReviewRule(
    name="repmgr-no-keepalives",
    title="A hung primary blocks the standbys' repmgrd",
    severity="warning",
    summary="conninfo has no keepalives_idle, and repmgrd queries the primary without a timeout",
    consequence="If the primary hangs, repmgrd hangs too, and no failover happens, even once that host is off. With "
    "monitoring_history, repmgrd also writes to the primary, so it hangs even if only the storage does.",
    correction="Add keepalives_idle=5 keepalives_interval=2 and, from PostgreSQL 12, a tcp_user_timeout of at most "
    "10000. Have your monitoring try a write, and power off a primary on which that hangs.",
    cost="repmgrd must reconnect after a network fault of 10 s.",
    source="repmgr's repmgrd-physical.c, monitor_streaming_standby; repmgr#851",
    example=RuleExample(
        cluster="repmgr",
        files="repmgr?.conf",
        bad="connect_timeout=2",
        good="connect_timeout=2 keepalives_idle=5 keepalives_interval=2 tcp_user_timeout=10000",
        replaces="connect_timeout=2",
    ),
)
def check_keepalives(deployment: Deployment) -> Iterator[Problem]:
    """Report a ``conninfo`` without ``keepalives_idle``, unless the host's kernel is tuned instead.

    With its default settings, the kernel takes two hours to notice a dead peer.
    """
    for service, node in zip(deployment.configured("repmgrd"), deployment.repmgr_nodes, strict=True):
        with skipping_unknown:
            kernel = service.host.kernel_settings()
            is_tuned = "keepalives_idle" in node.connection or "net.ipv4.tcp_keepalive_time" in kernel
            if node.is_automatic and not node.is_witness and node["conninfo"].text and not is_tuned:
                yield Problem(node["conninfo"])
