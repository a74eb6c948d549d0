"""PostgreSQL managed by repmgr and its daemon, repmgrd."""

from outlast.sdk import MachineProgram, Plugin

PLUGIN = Plugin(
    systems={"repmgr": ".system:SYSTEM"},
    traits={"repmgr": ".traits:TRAITS"},
    sections={"repmgr": ".section:REPMGR"},
    services={"witness": ".system:WitnessService"},
    importers={"repmgr": ".importer:RepmgrImporter", "helm-postgresql-ha": ".helm_values:CHART"},
    attachments={"repmgr": ".attachment:RepmgrAttachment"},
    containers={"repmgr": ".containers:RepmgrContainers"},
    presets="presets/*.yaml",
    drills="drills/*/*.yaml",
    programs={"repmgr": MachineProgram("repmgr", "repmgr clusters", rank=40)},
    editors={"repmgr": ".editing:RepmgrEditor", "bitnami-repmgr": ".editing:BitnamiRepmgrEditor"},
)
