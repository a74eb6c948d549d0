"""Reviews how pg_autoctl takes a base backup. A lab rarely shows a mistake there, because rewinds come first."""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import PurePosixPath

from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.review.rule import Problem, ReviewRule, RuleExample


@ReviewRule(
    name="backup-directory-in-use",
    title="pg_autoctl's backup directory has another use, or is far from pgdata",
    severity="error",
    summary="backup_directory {relation} {path}",
    usual_words={"relation": "overlaps"},
    consequence="pg_autoctl empties that directory at each start and reload. To rebuild the node, it deletes pgdata "
    "and renames that directory, which fails across file systems.",
    correction="Use a new, empty directory, beside pgdata and on the same file system.",
    source="pg_auto_failover's pgctl.c, pg_basebackup",
    example=RuleExample(
        cluster="pg_auto_failover",
        files="db1/**/pg_autoctl.cfg",
        bad="backup_directory = /var/lib/postgresql/ha/backup",
        good="backup_directory = /var/lib/postgresql/backup/node_1",
    ),
)
def check_backup_directory(deployment: Deployment) -> Iterator[Problem]:
    """Report a directory that is inside pgdata, or that holds a file or a path of the server, such as its archive."""
    for node in deployment.keepers:
        at = node["replication.backup_directory"]
        if not at.text.startswith("/"):
            continue
        values = " ".join(setting.text for setting in node.server.parameters.entries.values())
        paths = [node.pgdata, *re.findall(r"(?<![\w:/])/[\w./-]+", values), *node.service.host.files]
        erased = [path for path in paths if PurePosixPath(path).is_relative_to(at.text)]
        if PurePosixPath(at.text).is_relative_to(node.pgdata):
            yield Problem(at, {"path": node.pgdata})
        elif erased:
            yield Problem(at, {"path": erased[0]})
        elif node.has_distant_backups:
            words = {"relation": "may be on another file system than", "path": node.pgdata}
            yield Problem(at, words, is_certain=False)


@ReviewRule(
    name="backup-rate-invalid",
    title="pg_basebackup rejects pg_autoctl's maximum_backup_rate",
    severity="error",
    summary="maximum_backup_rate is {value}, which pg_basebackup rejects",
    consequence="The node cannot be rebuilt if a rewind fails.",
    correction="Use a rate from 32k to 1024M. Those are the only two units.",
    source="PostgreSQL's pg_basebackup.c, parse_max_rate",
    example=RuleExample(
        cluster="pg_auto_failover",
        files="db1/**/pg_autoctl.cfg",
        bad="[replication]\nmaximum_backup_rate = 100MB",
        good="[replication]\nmaximum_backup_rate = 100M",
        replaces="[replication]",
    ),
)
def check_backup_rate(deployment: Deployment) -> Iterator[Problem]:
    """Report a rate with another unit, or outside the range. pg_autoctl passes it on unchecked."""
    for node in deployment.keepers:
        at = node["replication.maximum_backup_rate"]
        rate = re.fullmatch(r"([0-9]*\.?[0-9]+)\s*([kM]?)", at.text)
        kilobytes = float(rate[1]) * (1024 if rate[2] == "M" else 1) if rate else 0
        if at.text and not 32 <= kilobytes <= 1024 * 1024:
            yield Problem(at)
