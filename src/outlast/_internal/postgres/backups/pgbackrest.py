"""The section ``pgbackrest`` of a cluster: options of pgbackrest.conf. Source: pgBackRest's configuration reference."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Annotated, Final

from pydantic import AfterValidator

from outlast._internal.base.config.cluster import ClusterSpec
from outlast._internal.base.config.document import did_you_mean
from outlast._internal.base.config.fields import Parameter, problem
from outlast._internal.base.config.sections import ClusterSection

OPTIONS: Final[Mapping[str, str]] = {
    "archive-async": "n",
    "archive-check": "y",
    "archive-copy": "n",
    "archive-get-queue-max": "128MiB",
    "archive-header-check": "y",
    "archive-missing-retry": "y",
    "archive-mode-check": "y",
    "archive-push-queue-max": "",
    "archive-timeout": "60",
    "buffer-size": "1MiB",
    "checksum-page": "",
    "compress-level": "",
    "compress-type": "gz",
    "db-timeout": "1800",
    "delta": "n",
    "expire-auto": "y",
    "io-timeout": "60",
    "process-max": "1",
    "protocol-timeout": "1830",
    "repo1-block": "n",
    "repo1-bundle": "n",
    "repo1-retention-archive": "",
    "repo1-retention-archive-type": "full",
    "repo1-retention-diff": "",
    "repo1-retention-full": "",
    "repo1-retention-full-type": "count",
    "resume": "y",
    "start-fast": "n",
}
"""The options that a cluster may set, with pgBackRest's defaults. "" means that an option has no fixed default."""

_RESERVED: Final[Mapping[str, str]] = {
    r"repo\d*-cipher.*": "the passphrase would be stored with every run",
    r"repo\d*-(path|type|host.*|s3.*|gcs.*|azure.*|sftp.*|storage.*)|repo([2-9]|\d\d+)-.*": (
        "a lab has a single repository, inside the lab directory"
    ),
    r"pg\d*-.*|stanza|backup-standby": "Outlast configures the connection from pgBackRest to the primary",
    r"(lock|spool)-path|config.*|cmd.*": "Outlast manages pgBackRest's file locations",
    r"log-.*": "Outlast parses pgBackRest's output",
    r"type|set|target.*|archive-mode|recovery-option": "the backup and restore commands set this option",
}
_WORDS: Final = {"True": "y", "on": "y", "yes": "y", "False": "n", "off": "n", "no": "n"}


def pgbackrest_options(section: Mapping[str, Parameter]) -> dict[str, str]:
    """Convert a section's values to pgbackrest.conf syntax, in which booleans are ``y`` and ``n``."""
    return {name: _WORDS.get(str(value), str(value)) for name, value in section.items()}


def _section(section: Mapping[str, Parameter]) -> Mapping[str, Parameter]:
    for name in section:
        if name in OPTIONS:
            continue
        for pattern, reason in _RESERVED.items():
            if re.fullmatch(pattern, name):
                raise problem(f"cannot be set: {reason}", name)
        raise problem("unknown or unsupported pgBackRest option", name, hint=did_you_mean(name, OPTIONS))
    return section


PgbackrestSetting = Annotated[Mapping[str, Parameter], AfterValidator(_section)]


def _check(spec: ClusterSpec) -> None:
    if PGBACKREST_SECTION.of(spec) and not spec.backup:
        raise problem(
            "pgBackRest options require backup=on",
            "pgbackrest",
            hint="add `backup: on` to the cluster settings",
        )


PGBACKREST_SECTION: Final[ClusterSection[Mapping[str, Parameter]]] = ClusterSection(
    "pgbackrest",
    dict,
    "pgbackrest.conf options, by name (requires backup=on)",
    annotation=PgbackrestSetting,
    check=_check,
    refusal="outlast._internal.postgres.backups.backup_options:refused_backup",
    before="environment",
)
