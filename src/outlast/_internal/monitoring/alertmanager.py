"""Configures and starts Alertmanager on a lab host.

Each alert is sent immediately and ungrouped to the ``/alerts`` endpoint of Outlast's metrics exporter, which logs
it. A drill can then tell when the alert arrived.
"""

from __future__ import annotations

import json
from typing import Final

from outlast._internal.lab.hosts.base import Host, Program
from outlast._internal.lab.interfaces.programs import program
from outlast._internal.monitoring.prometheus import GO_ENV
from outlast._internal.postgres.servers.seed import POSTGRES_UID

PORT: Final = 9093
PROGRAM: Final = "prometheus-alertmanager"
PROCESS: Final = "prometheus-aler"
LOG: Final = "log/alertmanager.log"


def configuration(receiver: str | None) -> str:
    """Return the text of alertmanager.yml.

    Args:
        receiver: The webhook URL that receives every alert, or None.
    """
    document = {
        "route": {
            "receiver": "exporter",
            "group_by": ["..."],
            "group_wait": "0s",
            "group_interval": "1s",
            "repeat_interval": "4h",
        },
        "receivers": [
            {
                "name": "exporter",
                "webhook_configs": [{"url": receiver, "send_resolved": True}] if receiver else [],
            },
        ],
    }
    return json.dumps(document, indent=1)


async def start(host: Host, text: str) -> None:
    """Write the configuration and start Alertmanager with clustering disabled."""
    config = await host.put("alertmanager.yml", text.encode())
    await host.spawn(
        Program(
            PROCESS,
            [
                program(PROGRAM, host.image),
                f"--config.file={config}",
                f"--storage.path={host.folder / 'data'}",
                f"--web.listen-address={host.address}:{PORT}",
                "--cluster.listen-address=",
                "--data.retention=24h",
                "--log.level=warn",
            ],
            LOG,
            env=GO_ENV,
            uid=POSTGRES_UID,
        )
    )
