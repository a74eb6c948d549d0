"""PostgreSQL behind Pgpool-II, which balances reads, checks health and runs failovers.

client ─▶ pgpool ─▶ servers            pgpool's failover command ─▶ an agent on each node ─▶ PostgreSQL
"""

from outlast.registry import MachineProgram, Plugin

PLUGIN = Plugin(
    systems={"pgpool": ".system:SYSTEM"},
    traits={"pgpool": ".traits:TRAITS"},
    sections={"pgpool": ".section:PGPOOL"},
    cluster_formats={"balancers": ".balancer_file:read_clusters"},
    services={"pgpool": ".system:PgpoolService"},
    importers={"pgpool": ".importer:PgpoolImporter"},
    attachments={"pgpool": ".discovery:PgpoolAttachment"},
    presets="presets/*.yaml",
    drills="drills/*/*.yaml",
    suites="suites/*.yaml",
    programs={"pgpool": MachineProgram("pgpool2", "Pgpool-II clusters", rank=20)},
    exporter_probes={"pgpool": ".exporter:PROBES"},
    dashboards={"pgpool": ".dashboard:BOARD"},
    editors={"pgpool": ".editing:PgpoolEditor"},
)
