"""Review rules that several modules share. The functions that check them are in those modules."""

from __future__ import annotations

from typing import Final

from outlast._internal.results.history.duties import TAKES_OVER
from outlast._internal.review.rule import ReviewRule, RuleExample

BLOCKED_WRITES: Final = (
    "Writes stop while no standby is available. With two nodes, losing either stops writes."
)
"""The ``cost`` text shared by corrections that make commits require a standby."""
SPARE_STANDBY_FIRST: Final = "run at least two standbys, and only then "
"""The prefix for a correction that makes commits require a standby, unless two standbys are known to exist."""

SYNTAX: Final = ReviewRule(
    name="syntax",
    title="A file has a syntax error",
    severity="error",
    summary="The file does not parse: {reason}",
    consequence="Its program cannot load it, and the review may have missed its settings.",
    correction="Correct this line.",
    rollout="",
    source="Each program's parser: PyYAML for Patroni, haproxy -c, keepalived -t, pgpool reload, and "
    "PostgreSQL's guc-file.l",
    example=RuleExample(cluster="patroni", files="db3.yml", bad="ttl: 30: 1", good="ttl: 30"),
)

MISSPELT_KEY: Final = ReviewRule(
    name="misspelt-key",
    title="A key is misspelt",
    severity="error",
    summary="{key} looks like a misspelling of {right}",
    consequence="The setting has no effect.",
    correction="Rename it to {right}.",
    source="Patroni's config.py, repmgr's configfile.c and Pgpool-II's pool_config_variables.c skip unknown keys",
    example=RuleExample(
        cluster="patroni", files="db*.yml", bad="syncronous_mode: true", good="synchronous_mode: true"
    ),
)

DUPLICATE_IDENTITY: Final = ReviewRule(
    name="duplicate-identity",
    title="Two members have the same name or ID",
    severity="error",
    summary="{key} is {value}, as in {other}",
    consequence="The cluster cannot tell the two members apart.",
    correction="Give each member its own value.",
    source="Patroni's __main__.py, ensure_unique_name; the primary key of repmgr.nodes; etcd's --name",
    example=RuleExample(cluster="patroni", files="db3.yml", bad="name: db2", good="name: db3"),
    rollout="Then restart that member.",
    compares_files=True,
)

NO_CANDIDATE: Final = ReviewRule(
    name="no-candidate",
    title="No standby can be promoted",
    severity="error",
    summary="{key} is {value}, which leaves fewer than two nodes that can be promoted automatically",
    consequence="The primary can fail with no standby to replace it.",
    correction="Change that setting, so that at least two nodes can be promoted. Keep it on a delayed standby.",
    cost="Each of them must be able to carry the primary's load.",
    source="Patroni's ha.py, is_healthiest_node; repmgr's repmgrd-physical.c, do_election",
    example=RuleExample(
        cluster="patroni", files="db[23].yml", bad="nofailover: true", good="nofailover: false"
    ),
    compares_files=True,
)

NEVER_PROMOTED: Final = ReviewRule(
    name="never-promoted",
    title="A node is never promoted",
    severity="warning",
    summary="{key} is {value}",
    consequence="This node is never promoted automatically.",
    correction="Change it unless that is intended. With repmgr, a node with failover=manual also needs priority=0, "
    "or it can win an election and block the failover.",
    cost="The node must be able to carry the primary's load.",
    source="Patroni's ha.py, is_healthiest_node; repmgr's repmgrd-physical.c, do_election",
    example=RuleExample(cluster="patroni", files="db3.yml", bad="nofailover: true", good="nofailover: false"),
)

LISTEN_ADDRESS: Final = ReviewRule(
    name="listen-address",
    title="A node does not listen where the others connect",
    severity="error",
    summary="{key} is {value}, but other hosts connect to {host}",
    consequence="Clients and the other nodes cannot reach this node, even after its promotion.",
    correction="Listen on {host}.",
    source="PostgreSQL manual, listen_addresses; Patroni's postgresql/config.py, get_server_parameters",
    example=RuleExample(
        cluster="patroni", files="db3.yml", bad="listen: 127.0.0.1:5432", good="listen: 10.0.0.3:5432"
    ),
    needs_restart=True,
    duty=TAKES_OVER,
)

NO_SPARE_SYNC_STANDBY: Final = ReviewRule(
    name="no-spare-sync-standby",
    title="Commits wait for every standby",
    severity="error",
    summary="{key} is {value}, with no standby to spare",
    consequence="Commits block whenever too few standbys are connected, which includes the time after a failover.",
    correction="Have at least one more eligible standby than a commit waits for.",
    cost="That takes another standby, or fewer copies of each commit.",
    source='PostgreSQL manual, "Synchronous Replication", "Planning for High Availability"',
    example=RuleExample(
        cluster="repmgr",
        files="postgresql.conf",
        bad="synchronous_standby_names = '3 (*)'",
        good="synchronous_standby_names = '1 (*)'",
    ),
    compares_files=True,
)

SLOTS_UNLIMITED: Final = ReviewRule(
    name="slots-unlimited",
    title="The cluster's slots keep WAL without a limit",
    severity="warning",
    summary="max_slot_wal_keep_size is not set, so a stalled standby or subscriber can fill the primary's disk",
    consequence="Its slot keeps all WAL until the primary stops (drill wal-disk-fills).",
    correction="Set it to as much as the WAL disk can spare.",
    cost="A standby or subscriber that falls further behind must be set up again.",
    source="PostgreSQL manual, max_slot_wal_keep_size; patroni#1732 and #1941",
    example=RuleExample(
        cluster="repmgr",
        files="postgresql.conf",
        bad="# max_slot_wal_keep_size = -1",
        good="max_slot_wal_keep_size = 20GB",
        given=[("postgresql.conf", "wal_level = replica", "wal_level = logical")],
    ),
    is_trade_off=True,
)

COMMIT_SKIPS_STANDBY: Final = ReviewRule(
    name="commit-skips-standby",
    title="Commits do not wait for the synchronous standby",
    severity="error",
    summary="synchronous_commit is {value}, although replication is set to be synchronous",
    consequence="Commits do not wait for a standby, so a failover can lose them.",
    correction="Set synchronous_commit to on.",
    cost="Each commit takes a round trip to a standby, and can block while none is available. With two nodes, "
    "losing either can then stop writes.",
    source="PostgreSQL manual, synchronous_commit",
    example=RuleExample(
        cluster="repmgr",
        files="postgresql.conf",
        bad="synchronous_standby_names = 'ANY 1 (*)'\nsynchronous_commit = local",
        good="synchronous_standby_names = 'ANY 1 (*)'\nsynchronous_commit = on",
    ),
)

PATRONI_TIMING: Final = ReviewRule(
    name="patroni-timing",
    title="ttl, loop_wait and retry_timeout do not fit together",
    severity="warning",
    summary="Patroni does not accept ttl {ttl} with loop_wait {loop_wait} and retry_timeout {retry_timeout}",
    consequence="{effect}",
    correction="Keep loop_wait + 2 × retry_timeout within ttl, with ttl at least 20 and retry_timeout at least 3.",
    source="Patroni's config.py, _validate_and_adjust_timeouts, since 3.2",
    example=RuleExample(
        cluster="patroni",
        files="db*.yml",
        bad="    ttl: 20\n    loop_wait: 10",
        good="    ttl: 30\n    loop_wait: 10",
        replaces="    ttl: 30",
    ),
)
