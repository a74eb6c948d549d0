"""PostgreSQL under Patroni with etcd."""

from outlast._internal.base.registry import Plugin

PLUGIN = Plugin(
    systems={"patroni": ".system:SYSTEM"},
    traits={"patroni": ".traits:TRAITS"},
    sections={"patroni": ".section:PATRONI"},
    importers={
        "patroni": ".importers.patroni:PatroniImporter",
        "patronictl": ".importers.show_config:ShowConfigImporter",
        "pigsty": ".importers.pigsty:PigstyImporter",
        "operator": ".importers.operator:OperatorImporter",
        "helm-cloudnative-pg": ".importers.cloudnative:CHART",
        "helm-pgo": ".importers.pgo_values:CHART",
        "autobase": ".importers.inventory:InventoryImporter",
        "etcd": ".importers.etcd:EtcdImporter",
    },
    containers={"patroni": ".importers.containers:PatroniContainers"},
    attachments={"patroni": ".attachment:PatroniAttachment"},
    presets="presets/*.yaml",
    drills="drills/*/*.yaml",
    suites="suites/*.yaml",
    exporter_probes={"patroni": ".exporter:PROBES"},
    editors={
        "patroni": ".editing.files:PatroniEditor",
        "patronictl": ".editing.files:ShowConfigEditor",
        "patroni-in-compose": ".editing.embedded:EmbeddedEditor",
        "operator": ".editing.operators:OperatorEditor",
        "autobase": ".editing.ansible:AutobaseEditor",
        "pigsty": ".editing.ansible:PigstyEditor",
    },
)
