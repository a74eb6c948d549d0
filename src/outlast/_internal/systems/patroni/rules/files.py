"""Rules for the syntax and required keys of Patroni's files, and for settings that a release ignores."""

from __future__ import annotations

import posixpath
from collections.abc import Iterator
from dataclasses import replace
from typing import Final

from outlast._internal.base.config.importers.base import Source
from outlast._internal.base.errors import ConfigError
from outlast._internal.deployment.formats.settings import Edit, FileSetting
from outlast._internal.deployment.formats.unknown import skipping_unknown
from outlast._internal.deployment.formats.yaml import YamlLimitError, read_yaml
from outlast._internal.deployment.model.deployment import Deployment
from outlast._internal.deployment.patroni_releases import IgnoredSetting
from outlast._internal.deployment.releases import is_older
from outlast._internal.review.rule import Problem, ReviewRule, RuleExample
from outlast._internal.review.rules.deployment.shared import (
    SYNTAX,
)
from outlast._internal.systems.patroni.rules.examples import (
    by_host_example,
    dynamic_example,
)

_REQUIRED: Final = ("scope", "restapi.listen", "postgresql.listen", "postgresql.data_dir")
_PROGRAMS: Final = ("pg_ctl", "initdb", "postmaster", "psql", "pg_config", "pg_basebackup", "pg_rewind")


def _sources(deployment: Deployment) -> Iterator[tuple[Source, str]]:
    """Yield the user's Patroni files and any saved dynamic configuration, each with the name of its format."""
    for service in deployment.configured("patroni"):
        yield from ((source, "patroni") for source in service.config_sources())
    if live := deployment.stack.live_settings:
        yield live.as_written, "patronictl"


@SYNTAX
def check_syntax(deployment: Deployment) -> Iterator[Problem]:
    """Report a file with invalid YAML. Patroni does not start if PyYAML rejects its file."""
    for source, kind in _sources(deployment):
        try:
            read_yaml(source, kind)
        except YamlLimitError:
            raise
        except ConfigError as error:
            reason = f"{error.reason}; {error.hint}" if error.hint else error.reason
            yield Problem(FileSetting(kind, source.file, error.line), {"reason": reason})


@ReviewRule(
    name="repeated-key",
    title="A key appears twice in one section",
    severity="warning",
    summary="{key} appears again later in the same section",
    consequence="The later key replaces this one and everything below it.",
    correction="Merge the two.",
    source="PyYAML's constructor.py, construct_mapping",
    example=dynamic_example("    ttl: 30\n    ttl: 40", "    ttl: 40"),
)
def check_repeated_keys(deployment: Deployment) -> Iterator[Problem]:
    """Report a key that appears twice in a section. PyYAML silently keeps the last value."""
    for source, kind in _sources(deployment):
        try:
            yield from map(Problem, read_yaml(source, kind).repeated)
        except ConfigError:
            continue  # check_syntax reports the error


@ReviewRule(
    name="patroni-missing-key",
    title="A setting that Patroni needs is missing",
    severity="error",
    summary="{key} is not set",
    consequence="Patroni does not start unless an environment variable sets it.",
    correction="Add it.",
    rollout="",
    source="The constructors of Patroni's AbstractDCS, Postgresql and RestApiServer",
    example=RuleExample(
        cluster="patroni", files="db3.yml", bad="  # data_dir: /srv/data", good="  data_dir: /srv/data"
    ),
)
def check_required_keys(deployment: Deployment) -> Iterator[Problem]:
    """Report a missing setting that has no default.

    An environment variable may supply the setting, so the finding is normally marked as uncertain. It is certain
    only if the missing key is in the ``postgresql`` section, there are at least two other nodes, and each of them
    has every key in ``_REQUIRED``.
    """
    configs = deployment.patroni.configs
    complete = [local for local in configs if all(local.settings[key] for key in _REQUIRED)]
    are_in_files = len(complete) > 1 and len(complete) == len(configs) - 1
    for local in configs:
        for setting in (local.name, *(local.settings[key] for key in _REQUIRED)):
            if not setting:
                yield Problem(setting, is_certain=are_in_files and setting.key.startswith("postgresql."))


@ReviewRule(
    name="patroni-bin-dir",
    title="bin_dir names a program",
    severity="warning",
    summary="{key} ends in {program}, which is the name of a program",
    consequence="Unless that is a directory, Patroni finds none of PostgreSQL's programs and cannot start it.",
    correction="Set it to the directory that holds the programs, {directory}.",
    rollout="Then restart Patroni.",
    source="Patroni's postgresql/__init__.py, pgcommand, which appends a program's name to bin_dir",
    example=RuleExample(
        cluster="patroni",
        files="db3.yml",
        bad="  bin_dir: /usr/lib/postgresql/16/bin/postgres",
        good="  bin_dir: /usr/lib/postgresql/16/bin",
    ),
)
def check_bin_dir(deployment: Deployment) -> Iterator[Problem]:
    """Report a ``bin_dir`` that names a program instead of a directory.

    The name ``postgres`` counts only inside a ``bin`` directory, because /opt/postgres may be a directory.
    """
    for local in deployment.patroni.configs:
        with skipping_unknown:
            at = local.settings["postgresql.bin_dir"]
            directory, program = posixpath.split(at.text.rstrip("/"))
            is_below_bin = posixpath.basename(directory) == "bin"
            if directory and (program in _PROGRAMS or (program == "postgres" and is_below_bin)):
                yield Problem(at, {"program": program, "directory": directory})


@ReviewRule(
    name="patroni-variables",
    title="Variables may override a file",
    severity="note",
    summary="PATRONI_* variables override settings of this file",
    consequence="Those settings were not checked.",
    correction="To have them checked, put each host's files in a directory of its own, as outlast collect does.",
    rollout="",
    source="Patroni's config.py, _build_environment_configuration",
    example=RuleExample(
        cluster="patroni", files="patroni.env", bad="PATRONI_SCOPE=shop", good="PATRONI_LOG_FILE_NUM=4"
    ),
)
def check_variables(deployment: Deployment) -> Iterator[Problem]:
    """Report a file if PATRONI_* environment variables may override some of its settings.

    If the user's files are not grouped by host, Outlast cannot tell on which node a variable is set. The settings
    that the variable could override are then uncertain.
    """
    for local in deployment.patroni.configs:
        if not all(setting.is_certain for setting in local.stated.entries.values()):
            yield Problem(replace(local.stated.root, value=None))


def _ignored(deployment: Deployment) -> Iterator[IgnoredSetting]:
    """Yield the settings that a node's Patroni release ignores.

    A renamed setting is left out if the configuration also sets it under its old name.
    """
    cluster = deployment.patroni
    dynamic = [(config.settings, config.ignored) for config in cluster.reviewed_dynamics]
    local = [(config.settings, config.ignored) for config in cluster.configs]
    for settings, all_ignored in dynamic + local:
        for ignored in all_ignored:
            if not (ignored.setting.older_key and settings[ignored.setting.older_key]):
                yield ignored


def _ignored_problem(ignored: IgnoredSetting, name: str, step: str, fix: Edit | None = None) -> Problem:
    words = {"version": ignored.version, "setting": name, "effect": ignored.setting.effect, "step": step}
    return Problem(ignored.at, words, fix, ignored.setting.is_vital)


@ReviewRule(
    name="patroni-newer-setting",
    title="A setting has another spelling in your release of Patroni",
    severity="error",
    summary="Patroni {version} ignores {setting}",
    consequence="{effect}",
    correction="{step}",
    source="Patroni's release notes, and global_config.py",
    example=by_host_example(
        "3.0.4", bad="    synchronous_mode: quorum", good="    synchronous_mode: true", replaces="    ttl: 30"
    ),
)
def check_newer_spellings(deployment: Deployment) -> Iterator[Problem]:
    """Report an ignored setting that has an equivalent name or value in the user's older release."""
    for ignored in _ignored(deployment):
        setting, at = ignored.setting, ignored.at
        if setting.older_key:
            step = f"Rename it to {setting.older_key}."
            yield _ignored_problem(ignored, setting.key, step, at.renamed(setting.older_key))
        elif setting.older_value is not None:
            step = (
                f"Set it to {str(setting.older_value).lower()}, or upgrade to Patroni {setting.since} first."
            )
            yield _ignored_problem(ignored, f"{setting.key}: {at.text}", step, at.set_to(setting.older_value))


@ReviewRule(
    name="patroni-needs-upgrade",
    title="Your release of Patroni does not have a setting",
    severity="error",
    summary="Patroni {version} ignores {setting}",
    consequence="{effect}",
    correction="{step}",
    rollout="",
    source="Patroni's release notes",
    example=by_host_example("3.1.2", bad="tags:\n  failover_priority: 0", good="tags:\n  nofailover: false"),
)
def check_unknown_to_release(deployment: Deployment) -> Iterator[Problem]:
    """Report a setting that the user's Patroni release ignores, and that has no older spelling."""
    for ignored in _ignored(deployment):
        setting = ignored.setting
        if setting.removed_in:
            yield _ignored_problem(ignored, setting.key, "Create the roles in a post_bootstrap script.")
        elif not setting.older_key and setting.older_value is None:
            yield _ignored_problem(ignored, setting.key, f"Upgrade to Patroni {setting.since} or later.")


@ReviewRule(
    name="patroni-overwrites-leader-key",
    title="An old Patroni can take the leader key back in etcd",
    severity="warning",
    summary="With etcd3, Patroni {version} renews the leader key without checking who holds it",
    consequence="A primary that returns from a partition or a freeze just after a failover can take the key back. "
    "The commits on its successor are then lost, even in synchronous mode.",
    correction="Upgrade to Patroni 3.0.3 or later.",
    rollout="",
    source="Patroni's dcs/etcd3.py, _update_leader, in 3.0.2 and 3.0.3",
    example=RuleExample(
        cluster="by host",
        files="versions.txt",
        bad="db1 patroni: patroni 3.0.2",
        good="db1 patroni: patroni 3.0.3",
    ),
)
def check_leader_key_renewal(deployment: Deployment) -> Iterator[Problem]:
    """Report a Patroni older than 3.0.3 with etcd3. Later releases renew the key in a transaction."""
    for local in deployment.patroni.configs:
        if local.dcs_kind == "etcd3" and local.version and is_older(local.version, "3.0.3"):
            yield Problem(local.settings["etcd3"], {"version": local.version})
