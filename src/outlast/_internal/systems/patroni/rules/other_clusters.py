"""Rules for nodes that use another cluster's DCS, or share a scope with another cluster."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from typing import Final

from outlast._internal.deployment.formats.addresses import host_and_port, is_address
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.model.etcd import members_in
from outlast._internal.deployment.model.key_spaces import NOT_HOST_BY_HOST
from outlast._internal.deployment.model.patroni import PatroniNode
from outlast._internal.review.rule import Problem, ReviewRule, RuleExample
from outlast._internal.systems.patroni.rules.dcs import ALL_ENDPOINTS, stated_endpoints

_STAGING_NODE: Final = """\
scope: staging
name: db1
restapi: {{listen: "10.0.9.9:8008"}}
etcd3: {{hosts: "{subnet}.1:2379,{subnet}.2:2379,{subnet}.3:2379"}}
postgresql:
  listen: 10.0.9.9:5432
  data_dir: /srv/data
  authentication: {{replication: {{username: replicator}}}}"""
_STAGING_ETCD: Final = """\
ETCD_NAME=a
ETCD_INITIAL_CLUSTER=a=http://10.0.9.1:2380,b=http://10.0.9.2:2380,c=http://10.0.9.3:2380
ETCD_INITIAL_ADVERTISE_PEER_URLS=http://10.0.9.1:2380
ETCD_LISTEN_PEER_URLS=http://10.0.9.1:2380
ETCD_ADVERTISE_CLIENT_URLS=http://10.0.9.1:2379
ETCD_LISTEN_CLIENT_URLS=http://10.0.9.1:2379"""


def _etcd_clusters(deployment: Deployment) -> list[frozenset[str]]:
    """Return the hosts of each etcd cluster in the files, with this deployment's clusters first."""
    foreign = (source for neighbour in deployment.neighbours for source in neighbour.etcd_files)
    members = [
        *deployment.stores.etcd_members,
        *(member for source in foreign for member in members_in(source)),
    ]
    clusters: list[frozenset[str]] = []
    for member in members:
        if not member.has_literal_peers:
            continue
        urls = [
            *(url for urls in member.peers.values() for url in urls),
            *member.urls("advertise-client-urls"),
        ]
        hosts = frozenset(deployment.addresses.machine(host_and_port(url)[0]) for url in urls) - {
            "",
            "localhost",
        }
        same = [cluster for cluster in clusters if cluster & hosts]
        position = clusters.index(same[0]) if same else len(clusters)
        clusters = [cluster for cluster in clusters if cluster not in same]
        clusters.insert(position, hosts.union(*same))
    return clusters


@ReviewRule(
    name="dcs-other-cluster",
    title="A node uses another cluster of etcd than the rest",
    severity="error",
    summary="{key} names another cluster of etcd than {other} does",
    consequence="This node does not see the leader key of the others, so it cannot take over, or becomes a second "
    "primary.",
    correction="List the same members on all nodes.",
    rollout="Stop Patroni on this node first. If the node has been a primary, reinitialise it.",
    source="Patroni's ha.py, bootstrap, which creates a cluster in a DCS that has none",
    example=RuleExample(
        cluster="patroni",
        files="db3.yml",
        bad="  hosts: 10.0.9.1:2379,10.0.9.2:2379,10.0.9.3:2379",
        good=ALL_ENDPOINTS,
        given=[
            ("staging/db1.yml", "", _STAGING_NODE.format(subnet="10.0.9")),
            ("staging/etcd.env", "", _STAGING_ETCD),
        ],
    ),
    compares_files=True,
)
def check_one_etcd(deployment: Deployment) -> Iterator[Problem]:
    """Report a node that uses a different etcd cluster from most other nodes.

    This is detected only if the reviewed files include the etcd configuration of both clusters. The finding is
    uncertain if one cluster is listed by host name and the other by IP address, because those may be the same
    hosts.
    """
    if (
        len(
            {
                frozenset(endpoint.host for endpoint in stated_endpoints(node))
                for node in deployment.patroni.nodes
            }
        )
        < 2
    ):
        return
    clusters = _etcd_clusters(deployment)
    used: dict[PatroniNode, frozenset[str]] = {}
    for node in deployment.patroni.nodes:
        hosts = {deployment.addresses.machine(endpoint.host) for endpoint in stated_endpoints(node)}
        named = [cluster for cluster in clusters if hosts <= cluster]
        if hosts and named and node.local.dcs_kind.startswith("etcd"):
            used[node] = named[0]
    counts = Counter(used.values())
    if len(counts) < 2:
        return
    usual = max(clusters, key=counts.__getitem__)
    model = next(node for node, cluster in used.items() if cluster == usual)
    for node, cluster in used.items():
        if cluster != usual:
            is_certain = any(map(is_address, cluster)) == any(map(is_address, usual))
            words = {"other": stated_endpoints(model)[0].at.file}
            yield Problem(stated_endpoints(node)[0].at, words, is_certain=is_certain)


@ReviewRule(
    name="patroni-shared-scope",
    title="Two clusters have the same scope in the same DCS",
    severity="error",
    summary="{key} is {value}, as in the cluster {cluster}, which also uses the DCS at {host}",
    consequence="Patroni takes them for one cluster. The nodes that start later refuse to run, or copy the data of "
    "the other cluster and can become its primary.",
    correction="Give the newer cluster a scope or a DCS of its own, and leave the other as it is.",
    rollout=NOT_HOST_BY_HOST,
    source="Patroni's dcs/__init__.py, AbstractDCS.__init__; ha.py, which compares the system identifiers",
    example=RuleExample(
        cluster="patroni",
        files="staging/db1.yml",
        bad="scope: orders",
        good="scope: staging",
        given=[
            ("staging/db1.yml", "", _STAGING_NODE.format(subnet="10.0.8")),
            (
                "prod/db1.yml",
                "",
                _STAGING_NODE.format(subnet="10.0.8").replace("staging", "orders").replace("9.9", "7.7"),
            ),
        ],
    ),
)
def check_own_scope(deployment: Deployment) -> Iterator[Problem]:
    """Report a scope that another cluster uses in the same DCS.

    The finding is certain only if two conditions hold. First, the files' paths name different environments, such as
    staging and production; otherwise they may be two versions of one cluster's file. Second, the DCS is given by IP
    address, because a host name may resolve differently in each environment.
    """
    for neighbour in deployment.neighbours:
        if not neighbour.shared_stores:
            continue
        host = min(neighbour.shared_stores)
        is_certain = neighbour.is_other_environment and is_address(host)
        for node in deployment.patroni.nodes:
            yield Problem(
                node.local.settings["scope"], {"cluster": neighbour.name, "host": host}, is_certain=is_certain
            )
