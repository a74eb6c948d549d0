"""Rules for whether etcd's members start, form one cluster and keep its data."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from functools import partial
from typing import Final

from outlast._internal.deployment.formats.addresses import host_and_port
from outlast._internal.deployment.formats.etcd import SWITCHES, variable_name, with_option
from outlast._internal.deployment.formats.settings import FileSetting, FileSettings
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.model.etcd import DEFAULTS, EtcdMember
from outlast._internal.deployment.releases import is_older
from outlast._internal.review.comparing import differing, misspelt, repeated
from outlast._internal.review.rule import Problem, ReviewRule, RuleExample
from outlast._internal.review.rules.deployment.shared import DUPLICATE_IDENTITY, MISSPELT_KEY, SYNTAX
from outlast._internal.systems.patroni.rules.dcs import stated_endpoints
from outlast._internal.translate.harmless import is_volatile

_VITAL_OPTIONS: Final = (
    *DEFAULTS,
    *SWITCHES,
    "name",
    "data-dir",
    "initial-cluster",
    "initial-advertise-peer-urls",
    "advertise-client-urls",
    "quota-backend-bytes",
)
_ELECTION_MAX_MS: Final = 50_000
_SLOW_ELECTION_MS: Final = 10_000
_SMALL_QUOTA_BYTES: Final = 100_000_000


def _founders(deployment: Deployment) -> list[EtcdMember]:
    return [member for member in deployment.stores.etcd_members if member.peers and not member.joined_later]


def _is_running(deployment: Deployment) -> bool:
    """Return whether the files come from running hosts, where etcd ignores its ``initial-*`` options."""
    return deployment.stack.observed is not None


def _example(bad: str, good: str) -> RuleExample:
    return RuleExample(cluster="patroni", files="etcd3.env", bad=bad, good=good)


def _switched_off(member: EtcdMember, option: str, *, is_certain: bool = True) -> Problem:
    return Problem(
        member[option], fix=partial(with_option, name=option, value="false"), is_certain=is_certain
    )


@SYNTAX
def check_syntax(deployment: Deployment) -> Iterator[Problem]:
    """Report an etcd configuration file that cannot be parsed.

    The finding can be marked as uncertain, because etcd's YAML parser accepts more tags and values than Outlast's
    parser, so etcd may be able to read the file.
    """
    for member in deployment.stores.etcd_members:
        if error := member.failure:
            at = replace(member.options.root, line=error.line, is_certain=member.is_refused)
            yield Problem(at, {"reason": error.reason})
        for option in ("election-timeout", "heartbeat-interval", "snapshot-count", "quota-backend-bytes"):
            if (
                member[option].key == option
                and member.states_literally(option)
                and isinstance(member[option].value, str)
            ):
                yield Problem(member[option], {"reason": f"{option} must be a number without quotes"})
        state = "initial-cluster-state"
        if member.states_literally(state) and member.value(state) not in ("new", "existing"):
            yield Problem(member[state], {"reason": f"{member[state].key} must be new or existing"})


@MISSPELT_KEY
def check_spelling(deployment: Deployment) -> Iterator[Problem]:
    """Report a variable or key that looks like a misspelt etcd option.

    etcd ignores an unknown name. The finding is marked as uncertain, because the name may be meant for a script
    instead of for etcd.
    """
    known = [*_VITAL_OPTIONS, *map(variable_name, _VITAL_OPTIONS)]
    for member in deployment.stores.etcd_members:
        written = {at.key: at for at in member.options.entries.values() if not at.key.startswith("-")}
        yield from misspelt(FileSettings(member.options.root, written), known, is_certain=False)


@DUPLICATE_IDENTITY
def check_names_differ(deployment: Deployment) -> Iterator[Problem]:
    """Report members that bootstrap the cluster under the same name. A member that joined later may reuse a name."""
    yield from repeated(member["name"] for member in _founders(deployment) if member["name"].file)


@ReviewRule(
    name="etcd-flag-conflict",
    title="An option of etcd is both a flag and a variable",
    severity="warning",
    summary="{key} is set, and so is the flag for the same option",
    consequence="etcd 3.4 and later refuse to start.",
    correction="Remove the variable or the flag.",
    source="etcd's pkg/flags/flag.go, verifyEnv",
    example=RuleExample(
        cluster="patroni",
        files="etcd3.env",
        bad="ETCD_DATA_DIR=/var/lib/etcd\nDAEMON_ARGS=--data-dir=/srv/etcd",
        good="ETCD_DATA_DIR=/srv/etcd",
    ),
)
def check_flag_conflicts(deployment: Deployment) -> Iterator[Problem]:
    """Report an option that is set both as a variable and as a flag, which etcd 3.4 and later refuse.

    systemd units that were written for etcd 3.3 often pass a variable on as a flag.
    """
    for member in deployment.stores.etcd_members:
        if not (member.version and is_older(member.version, "3.4")):
            yield from map(Problem, member.shadowed)


@ReviewRule(
    name="etcd-name",
    title="An etcd member is not in its own initial cluster",
    severity="error",
    summary="{key} is {value}, which is not in the initial cluster",
    consequence="Unless it already has data, this member does not start.",
    correction="Use the same name in both settings.",
    source="etcd's server/config/config.go, hasLocalMember",
    example=_example("ETCD_NAME=e4", "ETCD_NAME=e3"),
)
def check_name(deployment: Deployment) -> Iterator[Problem]:
    """Report a member whose name is missing from ``initial-cluster``. etcd looks up its own URLs there by name."""
    for member in deployment.stores.etcd_members:
        if member.peers and member.states_literally("name") and not member.own_peer_urls:
            yield Problem(member["name"], is_certain=member.has_literal_peers and not _is_running(deployment))


ETCD_LISTEN: Final = ReviewRule(
    name="etcd-listen",
    title="An etcd member lacks the address at which others reach it",
    severity="error",
    summary="{key} lacks {host}, at which others reach this member",
    consequence="They cannot connect to this member.",
    correction="Add that address, or correct it in the files that name it.",
    source="etcd's server/embed/etcd.go, configurePeerListeners and configureClientListeners",
    example=_example(
        "ETCD_LISTEN_CLIENT_URLS=http://127.0.0.1:2379", "ETCD_LISTEN_CLIENT_URLS=http://10.0.0.3:2379"
    ),
    compares_files=True,
)


def unreachable(deployment: Deployment, member: EtcdMember, option: str, address: str) -> Iterator[Problem]:
    """Yield a problem if a member's URLs do not cover ``address``, which others use to reach the member.

    ``option`` names the etcd option that holds the URLs, such as ``listen-peer-urls``.

    The finding is certain only if all the URLs are on localhost, because NAT could explain any other mismatch. It
    is never certain for ``advertise-client-urls``.
    """
    addresses, at = deployment.addresses, member[option]
    # An unset option is checked only if the files are grouped by host. Otherwise a systemd unit that is not
    # among the files may set the option.
    is_known = bool(at) or (deployment.stack.is_by_host and at.is_certain and option in DEFAULTS)
    host = addresses.machine(address)
    if is_known and addresses.excludes(member.value(option), host):
        is_local = all(addresses.machine(url) == "localhost" for url in member.urls(option))
        yield Problem(at, {"host": host}, is_certain=is_local and option != "advertise-client-urls")


@ETCD_LISTEN
def check_peer_address(deployment: Deployment) -> Iterator[Problem]:
    """Report a member that does not listen on, or advertise, its address in ``initial-cluster``."""
    for member in deployment.stores.etcd_members:
        if len(member.peers) > 1 and member.own_peer_urls:
            for option in ("listen-peer-urls", "initial-advertise-peer-urls", "advertise-client-urls"):
                yield from unreachable(deployment, member, option, member.own_peer_urls[0])


@ReviewRule(
    name="etcd-peer-url",
    title="An etcd member's peer URL differs from that in the initial cluster",
    severity="error",
    summary="{key} does not have the scheme and port of this member's URL in the initial cluster",
    consequence="This member cannot join.",
    correction="Make the two agree.",
    source="etcd's server/config/config.go, advertiseMatchesCluster",
    example=_example(
        "ETCD_INITIAL_ADVERTISE_PEER_URLS=https://10.0.0.3:2380",
        "ETCD_INITIAL_ADVERTISE_PEER_URLS=http://10.0.0.3:2380",
    ),
)
def check_peer_url(deployment: Deployment) -> Iterator[Problem]:
    """Report a peer URL whose scheme or port differs from the member's entry in ``initial-cluster``.

    The finding is certain only for the advertised URL of a member that has yet to bootstrap the cluster, because
    etcd compares the two URLs at its first start. A different listening port may be intended, if the port is
    forwarded.
    """
    for member in deployment.stores.etcd_members:
        listed = set(map(_scheme_and_port, member.own_peer_urls)) if member.has_literal_peers else set()
        is_compared = not member.joined_later and not _is_running(deployment)
        for option, is_certain in (("initial-advertise-peer-urls", is_compared), ("listen-peer-urls", False)):
            own = set(map(_scheme_and_port, member.urls(option)))
            if listed and member.states_literally(option) and listed.isdisjoint(own):
                yield Problem(member[option], is_certain=is_certain)


def _scheme_and_port(url: str) -> tuple[str, int | None]:
    return url.partition("://")[0], host_and_port(url)[1]


@ReviewRule(
    name="etcd-differs",
    title="etcd's members have different initial clusters or tokens",
    severity="error",
    summary="{key} differs from that in {other}",
    consequence="Members that start without data do not form one cluster. Those that have data ignore the setting.",
    correction="Use the same value for all members.",
    rollout="A member that has formed a cluster of its own must be removed and added again with etcdctl.",
    source="etcd's server/etcdserver/api/membership/cluster.go, NewClusterFromURLsMap, derives the ID from both",
    example=_example("ETCD_INITIAL_CLUSTER_TOKEN=other", "ETCD_INITIAL_CLUSTER_TOKEN=etcd-cluster"),
    compares_files=True,
)
def check_founders_agree(deployment: Deployment) -> Iterator[Problem]:
    """Report members that bootstrap the cluster together but have a different ``initial-cluster`` or cluster token.

    If a member was added or replaced, the cluster has already formed, and the lists may just be out of date.
    The finding is then uncertain or omitted.
    """
    members, founders = deployment.stores.etcd_members, _founders(deployment)
    has_run = _is_running(deployment) or any(member.joined_later for member in members)
    token = "initial-cluster-token"
    tokens = [member[token] for member in founders if member[token].is_certain or not member[token]]
    yield from differing(tokens, DEFAULTS[token], is_certain=not has_run)
    if any(member.joined_later for member in members):
        return
    literal = [member for member in founders if member.has_literal_peers]
    lists = [replace(member["initial-cluster"], value=_peer_urls(member)) for member in literal]
    yield from differing(lists, is_certain=not has_run and not _shows_replacement(literal))


def _peer_urls(member: EtcdMember) -> list[str]:
    return sorted(url for urls in member.peers.values() for url in urls)


def _shows_replacement(members: list[EtcdMember]) -> bool:
    """Return whether the ``initial-cluster`` lists suggest that a member has been replaced.

    That is so if one member's list names exactly ``members``, and another member's list has an extra name whose
    URLs are not in the first list.
    """
    names = {member["name"].text for member in members}
    current = next((member for member in members if member.peers.keys() == names), None)
    return current is not None and any(
        name not in names and set(urls).isdisjoint(_peer_urls(current))
        for member in members
        for name, urls in member.peers.items()
    )


def _timing_setting(member: EtcdMember) -> FileSetting:
    return member["election-timeout"] or member["heartbeat-interval"]


@ReviewRule(
    name="etcd-timing",
    title="etcd refuses its timeouts",
    severity="error",
    summary="{key} is {value}, but the election timeout must be between five heartbeats and 50 s",
    consequence="etcd does not start.",
    correction="Make the election timeout ten times the heartbeat interval.",
    source="etcd's server/embed/config.go, Validate",
    example=_example(
        "ETCD_HEARTBEAT_INTERVAL=500", "ETCD_HEARTBEAT_INTERVAL=500\nETCD_ELECTION_TIMEOUT=5000"
    ),
)
def check_timing(deployment: Deployment) -> Iterator[Problem]:
    """Report an election timeout below five heartbeat intervals or above 50 s, which etcd refuses."""
    for member in deployment.stores.etcd_members:
        heartbeat_ms, election_ms = (
            member.milliseconds("heartbeat-interval"),
            member.milliseconds("election-timeout"),
        )
        if heartbeat_ms is None or election_ms is None:
            continue
        if not 0 < 5 * heartbeat_ms <= election_ms <= _ELECTION_MAX_MS:
            yield Problem(_timing_setting(member))


@ReviewRule(
    name="etcd-slow-election",
    title="etcd takes long to replace its leader",
    severity="warning",
    summary="{key} is {value} ms",
    consequence="An election can outlast Patroni's retry_timeout, and demote a healthy primary.",
    correction="Lower it to 5000 or less.",
    cost="A slow disk or network then starts an election sooner.",
    source="Patroni's ha.py, _handle_dcs_error; etcd's server/config/config.go, ElectionTimeout",
    example=_example("ETCD_ELECTION_TIMEOUT=15000", "ETCD_ELECTION_TIMEOUT=2500"),
)
def check_election_time(deployment: Deployment) -> Iterator[Problem]:
    """Report an election timeout of 10 s or more. An election can then outlast Patroni's default ``retry_timeout``."""
    for member in deployment.stores.etcd_members:
        if (member.milliseconds("election-timeout") or 0) >= _SLOW_ELECTION_MS:
            yield Problem(member["election-timeout"])


@ReviewRule(
    name="etcd-force-new",
    title="force-new-cluster is still on",
    severity="error",
    summary="{key} is on",
    consequence="At its next start, this member drops all others and forms its own cluster.",
    correction="Turn it off. It is meant for one start, during a recovery.",
    source="etcd's server/etcdserver/raft.go, restartAsStandaloneNode",
    example=_example("ETCD_FORCE_NEW_CLUSTER=true", "ETCD_FORCE_NEW_CLUSTER=false"),
)
def check_force_new(deployment: Deployment) -> Iterator[Problem]:
    """Report a member on which ``force-new-cluster`` is still on.

    The finding is certain if any file shows that etcd has several members. All files count, because after a
    recovery the member's own ``initial-cluster`` may name only that member.
    """
    members = deployment.stores.etcd_members
    nodes = [node for node in deployment.patroni.nodes if node.local.dcs_kind in ("etcd", "etcd3")]
    sizes = [
        len(members),
        *(len(member.peers) for member in members),
        *(len(stated_endpoints(node)) for node in nodes),
    ]
    for member in members:
        if member.is_on("force-new-cluster"):
            yield _switched_off(member, "force-new-cluster", is_certain=max(sizes) > 1)


@ReviewRule(
    name="etcd-no-fsync",
    title="etcd does not flush its log",
    severity="error",
    summary="{key} is on",
    consequence="After a power loss, etcd can forget the leader and the synchronous standbys.",
    correction="Turn it off.",
    cost="Each write to etcd waits for the disk.",
    source='etcd\'s server/etcdmain/config.go: "Disables fsync, unsafe, will cause data loss"',
    example=_example("ETCD_UNSAFE_NO_FSYNC=true", "ETCD_UNSAFE_NO_FSYNC=false"),
)
def check_fsync(deployment: Deployment) -> Iterator[Problem]:
    """Report ``unsafe-no-fsync``, which is meant only for tests."""
    for member in deployment.stores.etcd_members:
        if member.is_on("unsafe-no-fsync"):
            yield _switched_off(member, "unsafe-no-fsync")


@ReviewRule(
    name="etcd-small-quota",
    title="etcd has little room for its data",
    severity="warning",
    summary="{key} is only {value}",
    consequence="Once etcd reaches that size it refuses writes, and no node can become the leader.",
    correction="Remove the setting.",
    cost="etcd can then use up to 2 GB of disk.",
    source="etcd's server/etcdserver/quota.go",
    example=_example("ETCD_QUOTA_BACKEND_BYTES=16777216", "ETCD_QUOTA_BACKEND_BYTES=2147483648"),
)
def check_quota(deployment: Deployment) -> Iterator[Problem]:
    """Report a quota below 100 MB. Zero means the default, and a negative value means no quota."""
    for member in deployment.stores.etcd_members:
        if 0 < member["quota-backend-bytes"].number(0) < _SMALL_QUOTA_BYTES:
            yield Problem(member["quota-backend-bytes"])


@ReviewRule(
    name="etcd-volatile-data",
    title="etcd keeps its data in a temporary directory",
    severity="warning",
    summary="{key} is {value}",
    consequence="A reboot usually empties that directory, and the member then cannot rejoin.",
    correction="Move the data to a persistent disk.",
    source='etcd\'s server/etcdserver/server.go: "member has already been bootstrapped"',
    example=_example("ETCD_DATA_DIR=/tmp/etcd", "ETCD_DATA_DIR=/var/lib/etcd"),
)
def check_data_directory(deployment: Deployment) -> Iterator[Problem]:
    """Report a data or WAL directory that a reboot may empty.

    A member that has lost its data must be removed from the cluster and added again.
    """
    for member in deployment.stores.etcd_members:
        yield from (
            Problem(member[option]) for option in ("data-dir", "wal-dir") if is_volatile(member[option].text)
        )


@ReviewRule(
    name="etcd-no-compaction",
    title="etcd keeps every old value",
    severity="warning",
    summary="auto-compaction-retention is not set, so etcd grows until it refuses Patroni's writes",
    consequence="Patroni writes in every loop. Once etcd reaches its quota, no node can become the leader.",
    correction="Set it to 1, which keeps one hour.",
    cost="Other clients of this etcd cannot read older revisions.",
    source="etcd's server/embed/config.go, where the default is 0; patroni#2342 and etcd#13716",
    example=RuleExample(
        cluster="patroni",
        files="etcd?.env",
        bad="ETCD_AUTO_COMPACTION_RETENTION=0",
        good="ETCD_AUTO_COMPACTION_RETENTION=1",
    ),
    is_trade_off=True,
)
def check_compaction(deployment: Deployment) -> Iterator[Problem]:
    """Report a voting member without auto-compaction, if Patroni uses the v3 API.

    The v2 API is not affected, because it keeps no old revisions. The finding may not apply if the user runs a
    separate compaction job, which the configuration files would not show.
    """
    if any(local.dcs_kind == "etcd3" for local in deployment.patroni.configs):
        for member in deployment.stores.etcd_members:
            retention = member["auto-compaction-retention"]
            if member.votes and retention.is_certain and retention.text in ("", "0"):
                yield Problem(retention)
