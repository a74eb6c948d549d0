"""Converts the exporter's samples to Prometheus metrics."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from typing import Final

from prometheus_client import CollectorRegistry, generate_latest
from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily
from prometheus_client.metrics_core import Metric
from prometheus_client.registry import Collector

from outlast._internal.base.clock import now_ns, seconds_between
from outlast._internal.monitoring.exporter.probes import probes_of
from outlast._internal.monitoring.exporter.sample import NodeSample
from outlast._internal.monitoring.exporter.state import LabSamples, NodeSamples

Rows = Iterable[tuple[tuple[str, ...], float | None]]

_COUNTERS: Final = (
    ("inserts", "inserted", "rows inserted in all databases"),
    ("updates", "updated", "rows updated in all databases"),
    ("deletes", "deleted", "rows deleted in all databases"),
    ("commits", "committed", "transactions committed in all databases"),
    ("rollbacks", "rolled_back", "transactions rolled back in all databases"),
    ("sequential_scans", "sequential_scans", "sequential scans on tables in the application database"),
    ("rows_read", "rows_read", "rows read by scans in the application database"),
)
_GAUGES: Final = (
    ("lsn_bytes", "lsn", "WAL position (the write LSN on a primary, the replay LSN on a standby)"),
    ("connections", "connections", "number of client connections"),
    ("connections_max", "connections_max", "maximum number of client connections"),
    ("idle_in_transaction", "idle_in_transaction", "number of connections that are idle in a transaction"),
)


class LabCollector(Collector):
    """Converts the latest ``LabSamples`` to metrics on each scrape."""

    def __init__(self, state: LabSamples) -> None:
        self._state = state

    def collect(self) -> Iterator[Metric]:
        """Yield all metrics. Unknown values are omitted."""
        state = self._state
        yield from _nodes(state)
        yield from _replication(state)
        yield from _cluster(state)
        yield from _managers(state)
        yield from _store(state)
        yield from _drill(state)


def exposition(state: LabSamples) -> bytes:
    """Return all metrics in Prometheus' text format."""
    registry = CollectorRegistry(auto_describe=False)
    registry.register(LabCollector(state))
    text = generate_latest(registry)
    if state.config.former_names:
        text += re.sub(rb"(?m)^(# HELP |# TYPE |)outlast_", rb"\1holdfast_", text)
    return text


def _gauge(name: str, about: str, labels: tuple[str, ...], rows: Rows) -> Metric:
    family = GaugeMetricFamily(name, about, labels=labels)
    for values, value in rows:
        if value is not None:
            family.add_metric(values, value)
    return family


def _counter(name: str, about: str, labels: tuple[str, ...], rows: Rows) -> Metric:
    family = CounterMetricFamily(name, about, labels=labels)
    for values, value in rows:
        if value is not None:
            family.add_metric(values, value)
    return family


def _up(state: LabSamples) -> list[tuple[NodeSamples, NodeSample]]:
    return [(node, node.sample) for node in state.nodes.values() if node.is_up and node.sample is not None]


def _nodes(state: LabSamples) -> Iterator[Metric]:
    node = ("node",)
    all_nodes = state.nodes.values()
    yield _gauge("outlast_node_up", "1 if the server responds, 0 if it is unreachable, absent while it is slow", node,
                 (((node.target.name,), node.is_up) for node in all_nodes if not node.is_late))  # fmt: skip
    yield _counter("outlast_node_outages", "number of times the server became unreachable", node,
                   (((node.target.name,), node.downs) for node in all_nodes))  # fmt: skip
    yield _gauge("outlast_node_look_seconds", "duration of the last probe", node,
                 (((node.target.name,), node.took_s) for node in all_nodes))  # fmt: skip
    up = [(watched.target.name, sample) for watched, sample in _up(state)]
    writable = {watched.target.name for watched in state.writable_nodes()}
    yield _gauge("outlast_node_writable", "1 if a commit on the server would succeed", node,
                 (((name,), name in writable) for name, _sample in up))  # fmt: skip
    yield _gauge("outlast_node_primary", "1 if the server is not in recovery, even if it is not writable", node,
                 (((name,), not sample.in_recovery) for name, sample in up))  # fmt: skip
    yield _gauge("outlast_node_role", "current role of the server, in the role label", ("node", "role"),
                 (((name, "standby" if sample.in_recovery else "primary"), 1) for name, sample in up))  # fmt: skip
    yield _gauge("outlast_node_timeline", "current timeline ID, unknown on a standby that is not streaming", node,
                 (((name,), sample.timeline or None) for name, sample in up))  # fmt: skip
    for name, field, about in _GAUGES:
        yield _gauge(f"outlast_node_{name}", about, node,
                     (((watched,), getattr(sample, field)) for watched, sample in up))  # fmt: skip
    kinds = (("read", "reading"), ("write", "writing"))
    yield _gauge("outlast_node_active_queries", "number of active queries, by kind (read or write)", ("node", "kind"),
                 (((name, kind), getattr(sample, field)) for name, sample in up for kind, field in kinds))  # fmt: skip
    for name, field, about in _COUNTERS:
        yield _counter(f"outlast_node_{name}", about, node,
                       (((watched,), getattr(sample, field)) for watched, sample in up))  # fmt: skip
    yield _counter("outlast_node_write_transactions", "transactions that wrote, which no probe does (primary only)",
                   node, (((name,), sample.write_transactions) for name, sample in up))  # fmt: skip


def _replication(state: LabSamples) -> Iterator[Metric]:
    now = now_ns()
    lags = [(name, lag) for name in state.nodes if (lag := state.lag(name, now)) is not None]
    about = "replay lag behind the current primary, in bytes"
    yield _gauge("outlast_node_lag_bytes", about, ("node",), (((name,), lag.bytes) for name, lag in lags))
    yield _gauge("outlast_node_lag_seconds", "age of the oldest WAL that the standby has not replayed", ("node",),
                 (((name,), lag.seconds) for name, lag in lags))  # fmt: skip
    yield _gauge("pg_stat_replication_replay_lag_bytes", about, ("node", "application_name"),
                 (((name, name), lag.bytes) for name, lag in lags))  # fmt: skip
    rows = [(name, row) for name in state.nodes if (row := state.standby_row(name)) is not None]
    yield _gauge("outlast_node_sync_state", "sync_state of the standby in pg_stat_replication, in the state label",
                 ("node", "state"), (((name, row.sync), 1) for name, row in rows))  # fmt: skip
    standbys = [(node.target.name, sample) for node, sample in _up(state) if sample.in_recovery]
    yield _gauge("outlast_node_streaming", "1 if the standby is streaming WAL", ("node",),
                 (((name,), sample.is_streaming) for name, sample in standbys))  # fmt: skip
    slots = [(node.target.name, slot) for node, sample in _up(state) for slot in sample.slots]
    labels = ("node", "slot")
    yield _gauge("outlast_slot_active", "1 if the replication slot is active", labels,
                 (((name, slot.name), slot.is_active) for name, slot in slots))  # fmt: skip
    yield _gauge("outlast_slot_retained_bytes", "WAL retained by the replication slot, in bytes", labels,
                 (((name, slot.name), slot.retained_bytes) for name, slot in slots))  # fmt: skip


def _cluster(state: LabSamples) -> Iterator[Metric]:
    if not state.config.nodes:  # without PostgreSQL servers, there is no primary to report
        return
    none: tuple[str, ...] = ()
    writable = state.writable_count()
    yield _gauge(
        "outlast_writable_nodes",
        "number of nodes on which a commit would succeed",
        none,
        [((), writable)],
    )
    yield _gauge("outlast_failover_ready_nodes", "number of standbys that are ready to be promoted", none,
                 [((), state.ready_count())])  # fmt: skip
    yield _gauge("outlast_failover_candidates", "number of nodes that are eligible to become primary", none,
                 [((), len(state.config.candidates))])  # fmt: skip
    yield _counter("outlast_primary_changes", "number of times that another node has become writable", none,
                   [((), state.changes)])  # fmt: skip
    if state.followed is None:
        return
    # These metrics follow the primary. While there is none, they keep the last primary's values.
    followed = state.nodes[state.followed]
    yield _gauge("outlast_writable_up", "1 if the cluster has a writable primary", none,
                 [((), None if writable is None else bool(writable))])  # fmt: skip
    yield _gauge("outlast_writable_node_info", "most recent writable primary, in the node label", ("node",),
                 [((state.last_writable or state.followed,), 1)])  # fmt: skip
    yield _gauge("outlast_writable_age_seconds", "time since the primary was last sampled", none,
                 [((), seconds_between(followed.sampled_ns, now_ns()))])  # fmt: skip
    sample = followed.sample
    assert sample is not None
    for name, field, about in (*_GAUGES, ("timeline", "timeline", "current timeline ID"),
                               ("active_reads", "reading", "number of active read queries"),
                               ("active_writes", "writing", "number of active write queries")):  # fmt: skip
        yield _gauge(f"outlast_writable_{name}", f"{about} (primary only)", none,
                     [((), getattr(sample, field))])  # fmt: skip
    for name, field, about in _COUNTERS:
        yield _counter(f"outlast_writable_{name}", f"{about} (primary only)", none,
                       [((), state.primary_total(field))])  # fmt: skip


def _managers(state: LabSamples) -> Iterator[Metric]:
    said = state.managers.items()
    if not said:
        return
    node = ("node",)
    yield _gauge("outlast_manager_up", "1 if the cluster manager on the node is healthy", node,
                 (((name,), sample.is_up) for name, sample in said))  # fmt: skip
    yield _gauge("outlast_manager_state", "node state reported by the cluster manager, in the state label",
                 ("node", "state"), (((name, sample.state), 1) for name, sample in said))  # fmt: skip
    for metric in probes_of(state.config.system).metrics:
        rows = (((name,) * len(metric.labels), getattr(sample, metric.field)) for name, sample in said)
        yield (_counter if metric.is_counter else _gauge)(metric.name, metric.about, metric.labels, rows)


def _store(state: LabSamples) -> Iterator[Metric]:
    store = state.store
    if store is None:
        return
    member = ("member",)
    yield _gauge(
        "outlast_dcs_quorum",
        "1 if the consensus store has quorum and serves reads",
        (),
        [((), store.has_quorum)],
    )
    yield _gauge("outlast_dcs_member_up", "1 if the member responded to the last probe", member,
                 (((name,), seen.is_up) for name, seen in store.members.items()))  # fmt: skip
    yield _gauge("outlast_dcs_leader", "1 if the member is the leader", member,
                 (((name,), seen.is_leader) for name, seen in store.members.items()))  # fmt: skip
    yield _gauge("outlast_dcs_member_term", "current Raft term of the member", member,
                 (((name,), seen.term) for name, seen in store.members.items()))  # fmt: skip
    yield _gauge("outlast_dcs_member_index", "index of the last entry in the member's log", member,
                 (((name,), seen.index) for name, seen in store.members.items()))  # fmt: skip
    terms = [seen.term for seen in store.members.values() if seen.term is not None]
    yield _gauge(
        "outlast_dcs_term", "highest Raft term in the consensus store", (), [((), max(terms, default=None))]
    )


def _drill(state: LabSamples) -> Iterator[Metric]:
    live = state.live
    yield _gauge("outlast_drill_running", "1 if a drill is running in the lab", (),
                 [((), live is not None and live.is_running)])  # fmt: skip
    if live is None:
        return
    yield _gauge("outlast_drill_info", "name, run, phase and verdict of the latest drill, in the labels",
                 ("drill", "run", "phase", "verdict"),
                 [((live.drill, live.run, live.phase, live.verdict or ""), 1)])  # fmt: skip
    yield _gauge(
        "outlast_drill_elapsed_seconds", "time since the drill's workload started", (), [((), live.elapsed_s)]
    )
    ops = (("ok", live.ok), ("fail", live.fail), ("info", live.info))
    yield _counter("outlast_drill_operations", "number of workload operations, by outcome", ("outcome",),
                   (((name,), count) for name, count in ops))  # fmt: skip
    yield _gauge(
        "outlast_drill_acks_per_second",
        "successful workload operations per second",
        (),
        [((), live.rate_per_s)],
    )
    yield _gauge(
        "outlast_drill_open_operations", "number of workload operations in flight", (), [((), live.open)]
    )
    yield _gauge(
        "outlast_drill_outage_seconds",
        "duration of the current outage, as seen by the workload",
        (),
        [((), live.outage_s)],
    )
    yield _gauge(
        "outlast_drill_longest_outage_seconds",
        "duration of the longest outage in the drill so far",
        (),
        [((), live.outage_worst_s)],
    )
    active = live.faults_active if live.is_running else ()
    yield _gauge("outlast_drill_faults_active", "number of active faults", (), [((), len(active))])
    yield _gauge("outlast_drill_fault_active", "1 for each active fault", ("fault", "targets"),
                 {(fault.fault, ",".join(fault.targets)): 1.0 for fault in active}.items())  # fmt: skip
