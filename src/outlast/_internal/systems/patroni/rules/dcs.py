"""Rules for how Patroni reaches its DCS (such as etcd), and for whether the DCS survives the loss of a host."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Final

from outlast._internal.base.wording import plural
from outlast._internal.deployment.formats.settings import FileSetting
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.model.key_spaces import NOT_HOST_BY_HOST
from outlast._internal.deployment.model.patroni import PatroniNode
from outlast._internal.deployment.model.patroni_local import DcsEndpoint
from outlast._internal.deployment.model.stores import PEER_PORTS, VoterList
from outlast._internal.review.comparing import differing
from outlast._internal.review.rule import Problem, ReviewRule, RuleExample
from outlast._internal.review.subjects import each_patroni

ALL_ENDPOINTS: Final = "  hosts: 10.0.0.1:2379,10.0.0.2:2379,10.0.0.3:2379"
_SECTION: Final = f"etcd3:\n{ALL_ENDPOINTS}"
_GROW: Final = "Add members to a running DCS with its own tools, such as etcdctl member add."
_QUORUM_SOURCE: Final = (
    "A majority must vote: etcd's and Consul's Raft, and ZooKeeper's QuorumPeerConfig.java"
)


def stated_endpoints(node: PatroniNode) -> list[DcsEndpoint]:
    """Return the DCS endpoints in a node's file, except a proxy, whose backend members are unknown."""
    endpoints = node.local.dcs_endpoints
    return [endpoint for endpoint in endpoints if endpoint.at and endpoint.at.path[-1] != "proxy"]


def _addresses(deployment: Deployment, node: PatroniNode) -> set[tuple[str, int | None]]:
    return {
        (deployment.addresses.machine(endpoint.host), endpoint.port) for endpoint in stated_endpoints(node)
    }


def _remote_hosts(deployment: Deployment) -> list[str]:
    """Return the host of each distinct DCS endpoint that the nodes list, except localhost."""
    addresses = {address for node in deployment.patroni.nodes for address in _addresses(deployment, node)}
    return [host for host, _ in addresses if host != "localhost"]


def _with_remote_endpoints(deployment: Deployment) -> Iterator[tuple[PatroniNode, FileSetting]]:
    """Yield each node that connects to remote DCS members, with the setting that lists the members.

    Nodes that use only localhost, a proxy, or a Consul agent on a database host, are skipped.
    """
    nodes = deployment.patroni.nodes
    for node in nodes:
        agents = {other.host for other in nodes} if node.local.dcs_kind == "consul" else set()
        if {host for host, _ in _addresses(deployment, node)} - {"localhost", *agents}:
            yield node, stated_endpoints(node)[0].at


def _voter_lists(deployment: Deployment) -> list[VoterList]:
    programs = {node.local.dcs_kind.removesuffix("3") for node in deployment.patroni.nodes}
    return [voters for program in sorted(programs) for voters in deployment.stores.voter_lists(program)]


def _weak_quorums(deployment: Deployment) -> Iterator[tuple[Problem, bool]]:
    """Yield a problem wherever the configured DCS members would lose their quorum if a single host failed.

    Each problem is paired with True if one of those critical hosts also runs a database node.
    """
    named = _remote_hosts(deployment)
    lists = _voter_lists(deployment)
    for voters in lists:
        hosts = [deployment.addresses.machine(host) for host in voters.hosts]
        yield from _weak_quorum(deployment, voters.at, hosts, is_complete=len(hosts) >= len(named))
    # An empty host comes from a template placeholder, which may stand for any number of members.
    if not lists and "" not in named:
        for node, at in _with_remote_endpoints(deployment):
            yield from _weak_quorum(deployment, at, named, is_complete=node.local.dcs_kind == "raft")


def _weak_quorum(
    deployment: Deployment, at: FileSetting, hosts: Sequence[str], *, is_complete: bool
) -> Iterator[tuple[Problem, bool]]:
    spare = (len(hosts) - 1) // 2
    # A member whose host is unknown is assumed to run on a separate host.
    vital = sorted(host for host, count in Counter(hosts).items() if (count if host else 1) > spare)
    if not vital:
        return
    nodes = [node.label for node in deployment.patroni.nodes if node.host and node.host in vital]
    # A DCS with one member on a dedicated host may be a deliberate trade-off, so the finding is uncertain.
    # Patroni's failsafe_mode can keep the primary up while that member is down.
    is_certain = is_complete and "localhost" not in vital and (bool(nodes) or len(hosts) > 1)
    words = {"members": plural(len(hosts), "member"), "host": " or ".join(nodes or vital) or "one host"}
    yield Problem(at, words, is_certain=is_certain), bool(nodes)


@ReviewRule(
    name="dcs-kind",
    title="The nodes use different kinds of DCS",
    severity="error",
    summary="This node uses {key}, unlike {other}",
    consequence="The nodes do not see the same leader key, so each side has its own primary.",
    correction="Use the same section on all nodes.",
    rollout=NOT_HOST_BY_HOST,
    source="Patroni's dcs/__init__.py, get_dcs; etcd's v2 and v3 APIs have separate keys",
    example=RuleExample(cluster="patroni", files="db3.yml", bad="etcd:", good="etcd3:"),
    compares_files=True,
)
def check_kind(deployment: Deployment) -> Iterator[Problem]:
    """Report nodes that use different kinds of DCS. Even ``etcd`` and ``etcd3`` have separate keys."""
    configs = (node.local for node in deployment.patroni.nodes if node.local.dcs_kind)
    yield from differing([replace(local.settings[local.dcs_kind], value=local.dcs_kind) for local in configs])


@ReviewRule(
    name="dcs-quorum-on-node",
    title="The DCS loses its quorum with a database host",
    severity="error",
    summary="{key} shows {members} of the DCS, with no quorum after the loss of {host}",
    consequence="If those are all its members, no failover happens when that host fails as the primary.",
    correction="Run three members on three hosts, and list them all.",
    cost="That takes three hosts, of which one can be small.",
    rollout=_GROW,
    source=_QUORUM_SOURCE,
    example=RuleExample(
        cluster="patroni",
        files="db*.yml",
        bad="raft:\n  partner_addrs: [10.0.0.1:2222, 10.0.0.2:2222]",
        good="raft:\n  partner_addrs: [10.0.0.1:2222, 10.0.0.2:2222, 10.0.0.3:2222]",
        replaces=_SECTION,
    ),
    compares_files=True,
)
def check_quorum_without_node(deployment: Deployment) -> Iterator[Problem]:
    """Report a DCS that loses its quorum when a database host fails. Without the quorum, Patroni cannot fail over."""
    yield from (problem for problem, is_node in _weak_quorums(deployment) if is_node)


@ReviewRule(
    name="dcs-quorum",
    title="The DCS loses its quorum with one host",
    severity="error",
    summary="{key} shows {members} of the DCS, with no quorum after the loss of {host}",
    consequence="If those are all its members, that loss stops failover. Without failsafe_mode, it also stops writes.",
    correction="Run three members on three hosts, and list them all.",
    cost="That takes three hosts, of which one can be small.",
    rollout=_GROW,
    source=_QUORUM_SOURCE,
    example=RuleExample(
        cluster="patroni",
        files="zoo.cfg",
        bad="server.3=zk3:2888:3888:observer",
        good="server.3=zk3:2888:3888",
        given=[
            ("db*.yml", _SECTION, "zookeeper:\n  hosts: [zk1:2181, zk2:2181]"),
            ("zoo.cfg", "", "clientPort=2181\nserver.1=zk1:2888:3888\nserver.2=zk2:2888:3888"),
        ],
    ),
    compares_files=True,
)
def check_quorum(deployment: Deployment) -> Iterator[Problem]:
    """Report a DCS that loses its quorum when a single host fails, if no such host runs a database node."""
    yield from (problem for problem, is_node in _weak_quorums(deployment) if not is_node)


@ReviewRule(
    name="dcs-one-endpoint",
    title="A node knows only one member of the DCS",
    severity="warning",
    summary="{key} names only one member of the DCS",
    consequence="Patroni cannot start while that member is down.",
    correction="List all members, or use a local Consul agent.",
    source="Patroni's dcs/etcd.py, _load_machines_cache, which learns the other members from a listed one",
    example=RuleExample(cluster="patroni", files="db3.yml", bad="  hosts: 10.0.0.1:2379", good=ALL_ENDPOINTS),
)
def check_several_endpoints(deployment: Deployment) -> Iterator[Problem]:
    """Report a node that lists only one of several DCS members.

    A DCS that has only one member is not reported here, because the rules about its quorum cover it.
    """
    members = max(
        [len(_remote_hosts(deployment)), *(len(voters.hosts) for voters in _voter_lists(deployment))]
    )
    for node, at in _with_remote_endpoints(deployment):
        first, *others = stated_endpoints(node)
        if not others and members > 1 and deployment.addresses.machine(first.host):
            yield Problem(at)


@ReviewRule(
    name="dcs-other-endpoints",
    title="A node lists other members of the DCS than the rest",
    severity="warning",
    summary="{key} shares no endpoint with the other nodes",
    consequence="If this is another DCS, the node becomes a second primary.",
    correction="List the same members on all nodes.",
    source="Patroni's ha.py, bootstrap, which creates a cluster in a DCS that has none",
    example=RuleExample(
        cluster="patroni",
        files="db3.yml",
        bad="  hosts: 10.0.9.1:2379,10.0.9.2:2379,10.0.9.3:2379",
        good=ALL_ENDPOINTS,
    ),
)
def check_shared_endpoints(deployment: Deployment) -> Iterator[Problem]:
    """Report a node that shares no DCS endpoint with the other nodes.

    A node with a single endpoint is exempt, because it may just use the nearest member.
    """
    listed = {node: _addresses(deployment, node) for node in deployment.patroni.nodes}
    for node, own in listed.items():
        others = {
            address for other, addresses in listed.items() if other is not node for address in addresses
        }
        if len(own) > 1 and others and own.isdisjoint(others):
            at = stated_endpoints(node)[0].at
            yield Problem(at, unless_reported=[at])


@ReviewRule(
    name="dcs-peer-port",
    title="Patroni connects to the port for the DCS's own members",
    severity="warning",
    summary="{key} names a port that the members of a DCS usually keep for each other",
    consequence="Patroni needs the port for clients.",
    correction="Use that port. The default is 2379 for etcd, 8500 for Consul and 2181 for ZooKeeper.",
    source="etcd's server/embed/config.go, DefaultListenPeerURLs; the usual ports of Consul and ZooKeeper",
    example=RuleExample(
        cluster="patroni", files="db*.yml", bad=ALL_ENDPOINTS.replace("2379", "2380"), good=ALL_ENDPOINTS
    ),
)
@each_patroni
def check_client_port(node: PatroniNode) -> Iterator[Problem]:
    """Report a DCS endpoint with a peer port instead of a client port.

    Patroni's built-in Raft is exempt, because there the nodes themselves are the peers.
    """
    if node.local.dcs_kind != "raft":
        yield from (
            Problem(endpoint.at) for endpoint in stated_endpoints(node) if endpoint.port in PEER_PORTS
        )


@ReviewRule(
    name="consul-bootstrap",
    title="Several Consul servers can elect themselves",
    severity="warning",
    summary="{key} is {value}, although there are several servers",
    consequence="Each such server can elect itself and form a separate cluster.",
    correction="Set bootstrap_expect to the number of servers, and leave bootstrap off.",
    rollout="Then restart the servers, one at a time.",
    source='Consul\'s agent/config/builder.go: "BootstrapExpect is set to 1; this is the same as Bootstrap mode"',
    example=RuleExample(
        cluster="patroni",
        files="consul.hcl",
        bad="bootstrap_expect = 1",
        good="bootstrap_expect = 3",
        given=[
            ("db*.yml", _SECTION, "consul:\n  host: 127.0.0.1:8500"),
            ("consul.hcl", "", 'server = true\nretry_join = ["10.0.0.1", "10.0.0.2", "10.0.0.3"]'),
        ],
    ),
)
def check_consul_bootstrap(deployment: Deployment) -> Iterator[Problem]:
    """Report Consul servers that can elect themselves, if several servers can bootstrap a cluster.

    A single bootstrapping server is fine if the other servers only join it.
    """
    servers = [agent for agent in deployment.stores.consul_agents if agent.votes]
    if sum(bool(agent.self_election or agent.settings["bootstrap_expect"]) for agent in servers) > 1:
        yield from (Problem(agent.self_election) for agent in servers if agent.self_election)
