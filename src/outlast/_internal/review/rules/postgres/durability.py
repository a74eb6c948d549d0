"""Rules for the parameters that decide whether a commit survives a crash or a failover."""

from __future__ import annotations

from collections.abc import Iterator

from outlast._internal.deployment.formats.formation import QUORUM
from outlast._internal.deployment.formats.standby_names import standby_names
from outlast._internal.deployment.formats.unknown import skipping_unknown
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.model.parameters import ServerParameters
from outlast._internal.review.rule import Problem, ReviewRule, RuleExample
from outlast._internal.review.rules.deployment.shared import (
    BLOCKED_WRITES,
    COMMIT_SKIPS_STANDBY,
    NO_SPARE_SYNC_STANDBY,
    SPARE_STANDBY_FIRST,
)
from outlast._internal.review.subjects import each_server, each_server_and_monitor, known_to


@ReviewRule(
    name="fsync",
    title="fsync is off",
    severity="error",
    summary="fsync is off",
    consequence="A power loss can lose committed writes and corrupt the database.",
    correction="Set fsync to on.",
    cost="Commits and checkpoints wait for the disk.",
    source="PostgreSQL manual, fsync",
    example=RuleExample(cluster="repmgr", files="postgresql.conf", bad="fsync = off", good="fsync = on"),
)
@each_server_and_monitor
def check_fsync(server: ServerParameters) -> Iterator[Problem]:
    """Report servers that have ``fsync`` off."""
    if server.boolean("fsync") is False:
        yield Problem(server["fsync"], fix=server["fsync"].set_to("on"))


@ReviewRule(
    name="full-page-writes",
    title="full_page_writes is off",
    severity="error",
    summary="full_page_writes is off",
    consequence="pg_rewind refuses to run. A power loss can also corrupt pages, unless the file system is "
    "copy-on-write, as ZFS is.",
    correction="Set full_page_writes to on. Off is safe only on such a file system, and only without pg_rewind.",
    cost="The server writes more WAL after each checkpoint.",
    source='PostgreSQL manual, "Reliability"; pg_rewind: "full_page_writes must be enabled in the source server"',
    example=RuleExample(
        cluster="patroni",
        files="db*.yml",
        bad='        full_page_writes: "off"',
        good='        full_page_writes: "on"',
        replaces='        fsync: "on"',
    ),
)
def check_full_page_writes(deployment: Deployment) -> Iterator[Problem]:
    """Report servers that have ``full_page_writes`` off, so that recovery cannot repair a partly written page.

    The finding is only a warning unless Patroni uses pg_rewind.
    """
    live = deployment.patroni.live
    uses_rewind = bool(known_to(lambda node: node.uses_rewind, deployment.patroni.nodes))
    if live and not deployment.patroni.nodes:
        uses_rewind = bool(live.settings["postgresql.use_pg_rewind"].value)
    for server in deployment.parameter_sets:
        with skipping_unknown:
            if server.boolean("full_page_writes") is False:
                at = server["full_page_writes"]
                yield Problem(at, fix=at.set_to("on"), is_certain=uses_rewind)


@COMMIT_SKIPS_STANDBY
@each_server
def check_commit_waits_for_standby(server: ServerParameters) -> Iterator[Problem]:
    """Report servers that have synchronous standbys but whose ``synchronous_commit`` does not wait for them."""
    if server.is_synchronous and server.choice("synchronous_commit") in ("local", "off"):
        yield Problem(server["synchronous_commit"], fix=server["synchronous_commit"].set_to("on"))


@ReviewRule(
    name="commit-skips-disk",
    title="Commits do not wait for the disk",
    severity="warning",
    summary="synchronous_commit is off",
    consequence="A crash of PostgreSQL loses the latest commits, even without a failover.",
    correction="Set synchronous_commit to on.",
    cost="Each commit waits for the disk.",
    source="PostgreSQL manual, synchronous_commit",
    example=RuleExample(
        cluster="repmgr",
        files="postgresql.conf",
        bad="synchronous_commit = off",
        good="synchronous_commit = on",
    ),
)
@each_server
def check_commit_waits_for_disk(server: ServerParameters) -> Iterator[Problem]:
    """Report ``synchronous_commit = off`` on asynchronous servers. The rule commit-skips-standby covers the others."""
    if not server.is_synchronous and server.choice("synchronous_commit") == "off":
        yield Problem(server["synchronous_commit"])


@ReviewRule(
    name="commit-not-flushed",
    title="Commits do not wait for the standby's disk",
    severity="warning",
    summary="synchronous_commit is remote_write",
    consequence="Commits can be lost if the primary and its standby lose power together.",
    correction="Set synchronous_commit to on.",
    cost="Each commit waits for the standby's disk.",
    source="PostgreSQL manual, synchronous_commit",
    example=RuleExample(
        cluster="repmgr",
        files="postgresql.conf",
        bad="synchronous_standby_names = 'ANY 1 (*)'\nsynchronous_commit = remote_write",
        good="synchronous_standby_names = 'ANY 1 (*)'\nsynchronous_commit = on",
    ),
)
@each_server
def check_commit_is_flushed(server: ServerParameters) -> Iterator[Problem]:
    """Report ``synchronous_commit = remote_write``. A standby then confirms WAL that is only in its page cache."""
    if server.is_synchronous and server.choice("synchronous_commit") == "remote_write":
        yield Problem(server["synchronous_commit"])


@ReviewRule(
    name="commit-waits-for-readers",
    title="Queries on a standby can block commits",
    severity="warning",
    summary="synchronous_commit is remote_apply, with a long max_standby_streaming_delay",
    consequence="A query on the standby can block commits (drill reader-blocks-commits).",
    correction="Lower max_standby_streaming_delay to a few seconds.",
    cost="Longer queries on a standby are cancelled when they conflict with the replay.",
    source="PostgreSQL manual, synchronous_commit; the drill reader-blocks-commits",
    example=RuleExample(
        cluster="repmgr",
        files="postgresql.conf",
        bad="synchronous_standby_names = 'ANY 1 (*)'\nsynchronous_commit = remote_apply",
        good="synchronous_standby_names = 'ANY 1 (*)'\nsynchronous_commit = remote_apply\n"
        "max_standby_streaming_delay = 3s",
    ),
    settled_by="reader-blocks-commits",
)
@each_server
def check_commit_waits_for_readers(server: ServerParameters) -> Iterator[Problem]:
    """Report ``synchronous_commit = remote_apply`` if ``max_standby_streaming_delay`` is 10 s or more, or unlimited.

    A query on the standby can then block WAL replay for that long, and commits wait for the replay.
    """
    delay_s = server.seconds("max_standby_streaming_delay")
    waits_for_replay = server.is_synchronous and server.choice("synchronous_commit") == "remote_apply"
    if waits_for_replay and delay_s is not None and not 0 <= delay_s < 10:
        yield Problem(server["synchronous_commit"])


@ReviewRule(
    name="asynchronous",
    title="Replication is asynchronous",
    severity="warning",
    summary="{key} is {value}, so replication is asynchronous",
    consequence="A failover can lose committed writes.",
    correction="If no write may be lost, {first}set it to '{names}'.{how}",
    cost=f"Each commit takes a round trip to a standby. {BLOCKED_WRITES}",
    usual_words={
        "key": "synchronous_standby_names",
        "first": SPARE_STANDBY_FIRST,
        "names": "ANY 1 (*)",
        "how": " With pg_auto_failover, use 'pg_autoctl set node replication-quorum true', and edit no file.",
    },
    source='PostgreSQL manual, "Synchronous Replication"',
    example=RuleExample(
        cluster="repmgr",
        files="postgresql.conf",
        bad="synchronous_standby_names = ''",
        good="synchronous_standby_names = 'ANY 1 (*)'",
    ),
    is_trade_off=True,
)
def check_asynchronous(deployment: Deployment) -> Iterator[Problem]:
    """Report servers without synchronous standbys. Servers under Patroni are covered by a separate rule."""
    if deployment.keepers:  # pg_autoctl derives synchronous_standby_names from the formation
        formation = deployment.formation
        outside = [name for name in formation.listed_nodes if not formation.is_in_quorum(name)]
        if len(formation.listed_nodes) - len(outside) < 2:
            for name in outside:
                words = {"key": f"The {QUORUM} of {name}", "names": "true", "first": ""}
                yield Problem(formation.at(QUORUM, name), words)
        return
    has_spare_standby = max(deployment.data_node_count, len(deployment.nodes)) > 2
    first = "" if has_spare_standby else SPARE_STANDBY_FIRST
    for server in deployment.parameter_sets:
        with skipping_unknown:
            if not server.has_patroni and not server.is_synchronous:
                names = "*" if server.is_older_than(10) else "ANY 1 (*)"
                yield Problem(
                    server["synchronous_standby_names"], {"names": names, "first": first, "how": ""}
                )


@NO_SPARE_SYNC_STANDBY
def check_spare_standby(deployment: Deployment) -> Iterator[Problem]:
    """Report a ``synchronous_standby_names`` that needs every eligible standby, so that losing one blocks commits."""
    if not deployment.data_node_count:
        return
    standbys = deployment.data_node_count - 1
    for server in deployment.parameter_sets:
        with skipping_unknown:
            wanted = standby_names(server.string("synchronous_standby_names"))
            eligible = standbys if "*" in wanted.names else min(standbys, len(wanted.names))
            if wanted.count and wanted.count >= eligible and not server.manager_sets_sync:
                yield Problem(server["synchronous_standby_names"], is_certain=wanted.count > standbys)


@ReviewRule(
    name="unknown-sync-standby",
    title="synchronous_standby_names lists a name that no node has",
    severity="warning",
    summary="synchronous_standby_names has {names}, which no node is called",
    consequence="Commits block if too few standbys have a listed application_name.",
    correction="List the nodes' names.",
    source="PostgreSQL manual, synchronous_standby_names",
    example=RuleExample(
        cluster="repmgr",
        files="postgresql.conf",
        bad="synchronous_standby_names = 'ANY 1 (pg1, pg2, pg3)'",
        good="synchronous_standby_names = 'ANY 1 (db1, db2, db3)'",
    ),
)
def check_standby_names(deployment: Deployment) -> Iterator[Problem]:
    """Report names in ``synchronous_standby_names`` that match no repmgr node.

    repmgr uses a standby's ``node_name`` as its ``application_name``, which PostgreSQL compares case-insensitively.
    """
    nodes = [node for node in deployment.nodes if node.manager == "repmgr"]
    if len(nodes) < 2 or deployment.node_count != len(deployment.repmgr_nodes):
        return
    known = {"*", *(str(node.name).lower() for node in nodes)}
    for server in map(ServerParameters.of, nodes):
        with skipping_unknown:
            listed = standby_names(server.string("synchronous_standby_names")).names
            if unknown := sorted(name for name in listed if name.lower() not in known):
                yield Problem(server["synchronous_standby_names"], {"names": ", ".join(unknown)})


@ReviewRule(
    name="damage-ignored",
    title="Damaged pages are replaced with empty ones",
    severity="warning",
    summary="{key} is on",
    consequence="Damaged pages raise no error, so data can be lost unnoticed.",
    correction="Remove the setting.",
    cost="A query that reads a damaged page fails.",
    source='PostgreSQL manual, "Developer Options"',
    example=RuleExample(
        cluster="repmgr",
        files="postgresql.conf",
        bad="zero_damaged_pages = on",
        good="zero_damaged_pages = off",
    ),
)
@each_server
def check_damaged_pages(server: ServerParameters) -> Iterator[Problem]:
    """Report ``zero_damaged_pages = on``, which is meant only for salvaging data in a single session."""
    if server.boolean("zero_damaged_pages"):
        yield Problem(server["zero_damaged_pages"])


@ReviewRule(
    name="checksums-ignored",
    title="Checksum failures are ignored",
    severity="warning",
    summary="{key} is on",
    consequence="Damaged pages raise no error, so data can be lost unnoticed.",
    correction="Remove the setting.",
    cost="A query that reads a damaged page fails.",
    source='PostgreSQL manual, "Developer Options"',
    example=RuleExample(
        cluster="repmgr",
        files="postgresql.conf",
        bad="ignore_checksum_failure = on",
        good="ignore_checksum_failure = off",
    ),
)
@each_server
def check_checksum_failures(server: ServerParameters) -> Iterator[Problem]:
    """Report ``ignore_checksum_failure = on``, which is meant only for salvaging data in a single session."""
    if server.boolean("ignore_checksum_failure"):
        yield Problem(server["ignore_checksum_failure"])


@ReviewRule(
    name="sync-retry",
    title="A failed fsync is retried",
    severity="warning",
    summary="data_sync_retry is on",
    consequence="On Linux, a failed write to disk can go unnoticed.",
    correction="Remove the setting.",
    cost="A failed fsync crashes the server, which then recovers from WAL.",
    source="PostgreSQL manual, data_sync_retry",
    example=RuleExample(
        cluster="repmgr", files="postgresql.conf", bad="data_sync_retry = on", good="data_sync_retry = off"
    ),
    needs_restart=True,
)
@each_server
def check_sync_retry(server: ServerParameters) -> Iterator[Problem]:
    """Report ``data_sync_retry = on``.

    The kernel may drop the data after a failed fsync, so a retry falsely succeeds.
    """
    if server.boolean("data_sync_retry"):
        yield Problem(server["data_sync_retry"])
