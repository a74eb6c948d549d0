"""Rules that compare how Patroni connects to etcd with what etcd offers to its clients."""

from __future__ import annotations

from collections.abc import Iterator

from outlast._internal.deployment.formats.addresses import host_and_port
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.model.etcd import EtcdMember
from outlast._internal.deployment.model.key_spaces import NOT_HOST_BY_HOST
from outlast._internal.deployment.model.patroni import PatroniNode
from outlast._internal.deployment.model.patroni_local import DcsEndpoint
from outlast._internal.deployment.releases import is_older
from outlast._internal.review.rule import Problem, ReviewRule, RuleExample
from outlast._internal.systems.patroni.rules.dcs import ALL_ENDPOINTS, stated_endpoints
from outlast._internal.systems.patroni.rules.etcd_members import ETCD_LISTEN, unreachable


def _connections(deployment: Deployment) -> Iterator[tuple[PatroniNode, DcsEndpoint, list[EtcdMember]]]:
    """Yield each node, each of its etcd endpoints, and the etcd members on that endpoint's host.

    An endpoint is skipped if the reviewed files configure no member on its host. But if etcd has a single member,
    a node's only endpoint in that subnet must be meant for it.
    """
    machine = deployment.addresses.machine
    on_host: dict[str, list[EtcdMember]] = {}
    for member in deployment.stores.etcd_members:
        if peer_urls := [*member.urls("initial-advertise-peer-urls"), *member.own_peer_urls]:
            on_host.setdefault(machine(peer_urls[0]), []).append(member)
    is_single = [len(member.peers) for member in deployment.stores.etcd_members] == [1]
    only_host = next(iter(on_host), "") if is_single else ""
    for node in deployment.patroni.nodes:
        endpoints = stated_endpoints(node)
        for endpoint in endpoints:
            host = machine(endpoint.host)
            if (
                len(endpoints) == 1
                and "." in host
                and host.rpartition(".")[0] == only_host.rpartition(".")[0]
            ):
                host = only_host
            if host and host in on_host and node.local.dcs_kind in ("etcd", "etcd3"):
                yield node, endpoint, on_host[host]


def _client_urls(members: list[EtcdMember]) -> list[str]:
    """Return the URLs on which the members listen for clients.

    The result is empty unless every member sets ``listen-client-urls`` to a literal value.
    """
    if not all(member.states_literally("listen-client-urls") for member in members):
        return []
    options = ("listen-client-urls", "listen-client-http-urls")
    return [url for member in members for option in options for url in member.urls(option)]


@ETCD_LISTEN
def check_client_address(deployment: Deployment) -> Iterator[Problem]:
    """Report an etcd member that does not listen on the address to which Patroni connects."""
    for _, endpoint, members in _connections(deployment):
        for member in members:
            yield from unreachable(deployment, member, "listen-client-urls", endpoint.host)


@ReviewRule(
    name="dcs-port",
    title="Patroni connects to a port on which etcd does not listen",
    severity="warning",
    summary="{key} names a port on which etcd at {host} does not listen for clients",
    consequence="Patroni cannot connect to that endpoint, unless the port is forwarded.",
    correction="Use the port in that member's listen-client-urls.",
    source="etcd's server/embed/etcd.go, configureClientListeners",
    example=RuleExample(
        cluster="patroni", files="db3.yml", bad=ALL_ENDPOINTS.replace("1:2379", "1:4001"), good=ALL_ENDPOINTS
    ),
)
def check_port(deployment: Deployment) -> Iterator[Problem]:
    """Report an endpoint whose port matches none of the etcd members on its host."""
    for _, endpoint, members in _connections(deployment):
        ports = {host_and_port(url)[1] for url in _client_urls(members)}
        if ports and endpoint.port not in {None, *ports}:
            yield Problem(endpoint.at, {"host": endpoint.host})


@ReviewRule(
    name="dcs-protocol",
    title="Patroni and etcd disagree on TLS",
    severity="warning",
    summary="Patroni connects with {scheme}, which etcd at {host} does not offer to clients",
    consequence="Patroni cannot connect to that member.",
    correction="Use the same protocol in both files.",
    source="Patroni's dcs/etcd.py, _get_machines_cache_from_config; etcd's configureClientListeners",
    example=RuleExample(
        cluster="patroni",
        files="db3.yml",
        bad="etcd3:\n  protocol: https",
        good="etcd3:\n  protocol: http",
        replaces="etcd3:",
    ),
)
def check_protocol(deployment: Deployment) -> Iterator[Problem]:
    """Report an endpoint whose scheme, http or https, matches no client URL of etcd on that host."""
    for node, endpoint, members in _connections(deployment):
        schemes = {url.partition("://")[0] for url in _client_urls(members)}
        is_url = endpoint.at.path[-1] == "url"
        at = endpoint.at if is_url else node.local.settings[f"{node.local.dcs_kind}.protocol"]
        if (
            schemes
            and endpoint.scheme not in schemes
            and at.is_certain
            and (is_url or "://" not in endpoint.at.text)
        ):
            yield Problem(at, {"scheme": endpoint.scheme, "host": endpoint.host})


@ReviewRule(
    name="dcs-v2",
    title="Patroni uses etcd's v2 API, which is off",
    severity="warning",
    summary="The section etcd uses the v2 API, which etcd's file does not turn on",
    consequence="Patroni cannot use etcd 3.4 or later.",
    correction="Use etcd3, which has separate keys.",
    rollout=NOT_HOST_BY_HOST,
    source="etcd's embed/config.go: DefaultEnableV2 is true in 3.3 and false since 3.4",
    example=RuleExample(cluster="patroni", files="db*.yml", bad="etcd:", good="etcd3:"),
)
def check_v2(deployment: Deployment) -> Iterator[Problem]:
    """Report nodes that use etcd's v2 API although a member's configuration leaves that API off.

    Outlast may turn the API on itself when it builds a lab from the user's files. This rule ignores that, and checks
    only what the user wrote.
    """
    if any(_lacks_v2(member, deployment) for member in deployment.stores.etcd_members):
        for node in deployment.patroni.nodes:
            if node.local.dcs_kind == "etcd":
                section = node.local.settings["etcd"]
                yield Problem(section, unless_reported=[section])


def _lacks_v2(member: EtcdMember, deployment: Deployment) -> bool:
    switch = member["enable-v2"]
    if switch and switch.file:
        return switch.is_certain and not member.is_on("enable-v2")
    is_stock_container = bool(member.version) and not member.options.host and not member["config-file"]
    is_overridden = any(name.endswith("v2") for name in deployment.scripted_settings)
    is_complete = member.options.root.is_certain or (is_stock_container and not is_overridden)
    return is_complete and not (member.version and is_older(member.version, "3.4"))
