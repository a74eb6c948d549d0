"""Exports etcd's options for use on your own machines."""

from __future__ import annotations

from typing import Final

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.lab.clusters.export_coverage import Coverage
from outlast._internal.systems.etcd.section import ETCD, PROGRAM, chosen_etcd, etcd_options

ETCD_FILE: Final = "etcd.env"


def config_coverage(spec: ClusterSpec) -> Coverage:
    """Return the cluster settings that ``config_files`` covers: etcd's options, but not the choice of binary."""
    program = chosen_etcd(ETCD.of(spec))
    return Coverage(
        ("etcd",), {} if program == "any" else {f"etcd.{PROGRAM}": "this setting applies only to labs"}
    )


def config_files(spec: ClusterSpec) -> dict[str, str]:
    """Return an environment file with the options that the user has set, or no file if there are none."""
    options = etcd_options(ETCD.of(spec))
    variables = "".join(f"ETCD_{name.upper().replace('-', '_')}={value}\n" for name, value in options.items())
    return (
        {ETCD_FILE: f"# Add these variables to the environment of every etcd member.\n{variables}"}
        if options
        else {}
    )
