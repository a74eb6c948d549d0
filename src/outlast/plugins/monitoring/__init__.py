"""Watching a lab with the tools that people have: an exporter, Prometheus, Alertmanager, dashboards."""

from outlast.registry import Plugin

PLUGIN = Plugin(
    services={
        "exporter": ".services:ExporterService",
        "prometheus": ".services:PrometheusService",
        "alertmanager": ".services:AlertmanagerService",
        "grafana": ".services:GrafanaService",
    },
)
