"""Configures and starts Prometheus on a lab host."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from importlib.resources import files
from typing import Final

from ruamel.yaml import YAML

from outlast._internal.base.units import parse_duration_s
from outlast._internal.lab.hosts.base import Host, Program
from outlast._internal.lab.interfaces.programs import program
from outlast._internal.postgres.servers.seed import POSTGRES_UID

PORT: Final = 9090
PROGRAM: Final = "prometheus"
PROCESS: Final = "prometheus"
LOG: Final = "log/prometheus.log"
RULES_FILE: Final = "alerts.yml"
OWN_RULES_FILE: Final = "own-alerts.yml"
"""The file with the user's alerting rules. It exists only during an alerts drill."""

SCRAPE_S: Final = 1
SLOW_SCRAPE_S: Final = 15
RETENTION_TIME: Final = "24h"
RETENTION_SIZE: Final = "256MB"
GO_ENV: Final = {"GOMAXPROCS": "2", "GOGC": "25", "GOMEMLIMIT": "28MiB"}
"""Environment variables that reduce the memory use of Go programs by making them collect garbage sooner.

``GOMEMLIMIT`` is a soft limit, so a program that exceeds it keeps running.
"""


@dataclass(frozen=True, slots=True)
class ScrapeJob:
    """A Prometheus scrape job.

    Attributes:
        targets: The labels of each target, by ``address:port``.
        keep: A regular expression for the metric names to keep, or "" to keep all.
    """

    name: str
    targets: Mapping[str, Mapping[str, str]]
    interval_s: int = SCRAPE_S
    keep: str = ""

    def document(self) -> dict[str, object]:
        """Return the job's ``scrape_configs`` entry for prometheus.yml."""
        document: dict[str, object] = {
            "job_name": self.name,
            "scrape_interval": f"{self.interval_s}s",
            "scrape_timeout": f"{self.interval_s}s",
            "static_configs": [{"targets": [address], "labels": dict(labels)}
                               for address, labels in self.targets.items()],
        }  # fmt: skip
        if self.keep:
            document["metric_relabel_configs"] = [
                {"source_labels": ["__name__"], "regex": self.keep, "action": "keep"}
            ]
        return document


def rules() -> str:
    """Return the text of the built-in alerting rules file."""
    return (files("outlast._internal.monitoring") / "rules" / RULES_FILE).read_text()


@dataclass(frozen=True, slots=True)
class Alert:
    """A built-in alerting rule. It fires once the PromQL expression ``expr`` has held for ``for_s``."""

    name: str
    severity: str
    expr: str
    for_s: float


def alerts() -> tuple[Alert, ...]:
    """Return the built-in alerts, in file order."""
    groups = YAML(typ="safe", pure=True).load(rules())["groups"]
    return tuple(
        Alert(
            rule["alert"],
            rule["labels"]["severity"],
            " ".join(rule["expr"].split()),
            parse_duration_s(rule.get("for", 0)),
        )
        for group in groups
        for rule in group["rules"]
    )


def configuration(jobs: Sequence[ScrapeJob], alertmanager: str | None) -> str:
    """Return prometheus.yml, written as JSON, which is valid YAML.

    Args:
        alertmanager: Alertmanager's ``address:port``, or None.
    """
    document: dict[str, object] = {
        "global": {
            "scrape_interval": f"{SCRAPE_S}s",
            "scrape_timeout": f"{SCRAPE_S}s",
            "evaluation_interval": "1s",
        },
        # The user's rule file is given as a glob, so that the configuration is valid without that file.
        "rule_files": [RULES_FILE, OWN_RULES_FILE.replace("alerts", "*")],
        "scrape_configs": [job.document() for job in jobs],
    }
    if alertmanager:
        document["alerting"] = {"alertmanagers": [{"static_configs": [{"targets": [alertmanager]}]}]}
    return json.dumps(document, indent=1)


async def start(host: Host, text: str) -> None:
    """Write the configuration and start Prometheus, with its retention limited by time and size."""
    await host.put(RULES_FILE, rules().encode())
    config = await host.put("prometheus.yml", text.encode())
    await host.spawn(
        Program(
            PROCESS,
            [
                program(PROGRAM, host.image),
                f"--config.file={config}",
                f"--storage.tsdb.path={host.folder / 'tsdb'}",
                f"--storage.tsdb.retention.time={RETENTION_TIME}",
                f"--storage.tsdb.retention.size={RETENTION_SIZE}",
                f"--web.listen-address={host.address}:{PORT}",
                "--rules.alert.resend-delay=1s",
                "--log.level=warn",
            ],
            LOG,
            env=GO_ENV,
            uid=POSTGRES_UID,
        )
    )
