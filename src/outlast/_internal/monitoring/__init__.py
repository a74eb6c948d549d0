"""Monitors a lab with an exporter, Prometheus, Alertmanager and dashboards."""

from outlast._internal.base.registry import MachineProgram, Plugin

PLUGIN = Plugin(
    services={
        "exporter": ".services:ExporterService",
        "prometheus": ".services:PrometheusService",
        "alertmanager": ".services:AlertmanagerService",
        "grafana": ".services:GrafanaService",
    },
    programs={
        "prometheus": MachineProgram("prometheus", "monitoring", rank=50),
        "promtool": MachineProgram("prometheus", "testing alerting rules", rank=50),
        "amtool": MachineProgram(
            "prometheus-alertmanager", "validating the Alertmanager configuration", rank=50
        ),
        "prometheus-alertmanager": MachineProgram("prometheus-alertmanager", "alerts", rank=50),
        "prometheus-postgres-exporter": MachineProgram(
            "prometheus-postgres-exporter", "PostgreSQL metrics", rank=50
        ),
    },
    dashboards={
        "cluster": ".grafana.boards.cluster:BOARD",
        "read-write-load": ".grafana.boards.read_write:BOARD",
        "balancer": ".grafana.boards.balancer:BOARD",
        "drill": ".grafana.boards.drill:BOARD",
    },
)
