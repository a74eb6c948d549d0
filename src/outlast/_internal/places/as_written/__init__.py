"""Runs the user's own configuration files in a lab.

A *stack* is a set of hosts with the user's files on them. Each host runs as a *sealed host*: a sandbox in Linux
namespaces that has the host name, addresses and paths of the production host.
"""

from outlast._internal.base.registry import Plugin

PLUGIN = Plugin(
    systems={"as-written": ".system:AsWrittenSystem"},
    traits={"as-written": ".section:TRAITS"},
    sections={"stack": ".section:STACK"},
    cluster_formats={"files": ".reading.reader:clusters_in"},
    services={"host": ".sandbox.host_service:OtherHost"},
    faults={
        "command": ".running.faults:RunCommand",
        "host_shutdown": ".running.service_faults:HostShutdown",
        "service_stop": ".running.service_faults:ServiceStop",
    },
)
