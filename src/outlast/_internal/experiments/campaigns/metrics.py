"""Serves a running campaign's progress as Prometheus metrics on 127.0.0.1."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator

from prometheus_client import CollectorRegistry, start_http_server
from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, Metric
from prometheus_client.registry import Collector

from outlast._internal.base.errors import UnavailableError
from outlast._internal.results.history.campaigns import CampaignStore
from outlast._internal.results.report.campaign_report import campaign_report
from outlast._internal.results.report.statistics import wilson


class CampaignMetrics(Collector):
    """A Prometheus collector that reads the campaign's results at each scrape.

    Attributes:
        store: The campaign's store, or None until the campaign has started.
    """

    store: CampaignStore | None = None

    def collect(self) -> list[Metric]:
        """Return the metrics for each combination of settings (a "cell") that the campaign tests.

        They are the run counts, the confidence interval of the failure rate, and the downtime.
        """
        if self.store is None:
            return []
        keys = ["drill", "settings"]
        runs = CounterMetricFamily(
            "outlast_campaign_runs", "Number of finished runs.", labels=[*keys, "verdict"]
        )
        rate = GaugeMetricFamily(
            "outlast_campaign_failure_ratio",
            "95% confidence interval of the failure rate.",
            labels=[*keys, "bound"],
        )
        outage = GaugeMetricFamily(
            "outlast_campaign_outage_seconds",
            "Downtime of the runs, in seconds.",
            labels=[*keys, "percentile"],
        )
        for cell in campaign_report(self.store).cells:
            labels = [self.store.plan.drill, cell.settings]
            runs.add_metric([*labels, "pass"], cell.counted - cell.failed)
            runs.add_metric([*labels, "fail"], cell.failed)
            runs.add_metric([*labels, "invalid"], cell.runs - cell.counted)
            for bound, share in zip(("low", "high"), wilson(cell.failed, cell.counted), strict=True):
                rate.add_metric([*labels, bound], share)
            if cell.outage_s:
                for name, quantile in cell.outage_s.quantiles.items():
                    outage.add_metric([*labels, name], quantile.value)
        return [runs, rate, outage]


@contextlib.contextmanager
def serving_metrics(port: int) -> Iterator[tuple[CampaignMetrics, int]]:
    """Serve metrics for the duration of a ``with`` block, and yield the collector and the port.

    Port 0 selects a free port. Raises UnavailableError if the port cannot be bound.
    """
    metrics, registry = CampaignMetrics(), CollectorRegistry()
    registry.register(metrics)
    try:
        server, _thread = start_http_server(port, "127.0.0.1", registry)
    except OSError as error:
        message = f"cannot listen on 127.0.0.1:{port}: {error.strerror}"
        raise UnavailableError(message, hint="choose another --metrics-port") from error
    with server:
        try:
            yield metrics, server.server_port
        finally:
            server.shutdown()
