"""The PostgreSQL parameters of a server's container: from its files, its variables, its scripts and its command.

Source: PostgreSQL manual, "Setting Parameters"; documentation of the images postgres and bitnami/postgresql.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from dataclasses import replace
from typing import Final

from outlast._internal.base.config.importers.assignments import Assignment
from outlast._internal.base.config.importers.base import At, shown
from outlast._internal.base.errors import ConfigError
from outlast._internal.deployment.compose.container import Container
from outlast._internal.deployment.compose.container_files import ContainerFile
from outlast._internal.deployment.compose.purpose import JOB, STOCK_IMAGE
from outlast._internal.deployment.compose.shell import expand, is_conditional, runs, split_words
from outlast._internal.deployment.compose.variables import Text
from outlast._internal.deployment.formats.hba import hba_lines
from outlast._internal.deployment.formats.values import words_of
from outlast._internal.translate.compose.readers import ContainerCluster
from outlast._internal.translate.conf_file import read_conf
from outlast._internal.translate.draft import Draft
from outlast._internal.translate.evidence import Fact
from outlast._internal.translate.postgres import take_hba
from outlast._internal.translate.postgresql_conf import take_server_lines
from outlast._internal.translate.records import HbaRules

NAMES: Final = "synchronous_standby_names"

_ASYNCHRONOUS: Final = "the lab uses asynchronous replication; pass --set sync=strict to change that"
_CHECKSUMS: Final = r"(?<![\w-])(?:--(no-)?data-checksums|-k)\b"
_VALUE: Final = r"""(?P<value>\\?'[^'\n]*'|\\?"[^"\n]*"|[^\s'";]+)"""
_IN_SCRIPTS: Final = re.compile(
    r"(?<![\w$#{-])(?P<name>synchronous_\w+|fsync|full_page_writes|hot_standby_feedback"
    r"|wal_(?:level|log_hints|keep_\w+|\w+_timeout)"
    r"|max_(?:connections|wal_senders|replication_slots|slot_wal_keep_size))"
    rf"(?:[ \t]*=[ \t]*|[ \t]+(?:TO|to)[ \t]+|[ \t]+(?=')){_VALUE}"
)
_SERVER_COMMAND: Final = re.compile(
    rf"(?:\A|entrypoint\.sh(?:\s+postgres)?|run\.sh|{runs('postgres|postmaster').pattern})[\s\\]*(?=-[cD-])",
    re.MULTILINE,
)
_BITNAMI: Final = (
    *("max_connections", "shared_preload_libraries", "wal_level", "fsync", "statement_timeout"),
    *("tcp_keepalives_idle", "tcp_keepalives_interval", "tcp_keepalives_count"),
)
_NOT_SERVER_FILE: Final = re.compile(
    r"hba|ident|repmgr|pgpool|pcp|backrest|barman|supervisor|recovery|pgbouncer|keepalived|ssh|monitor"
)


def take_server_settings(cluster: ContainerCluster, draft: Draft) -> None:
    """Import the primary's parameters, and warn where standbys or unreadable files may set another sync mode."""
    primary = cluster.primary
    parameters = server_parameters(primary, draft, cluster.others.get(JOB, ()))
    names = parameters.get(NAMES)
    for container in cluster.nodes:
        theirs = server_parameters(container, draft).get(NAMES) if container is not primary else None
        if theirs and not names:
            draft.warn(
                theirs.at,
                f"only the standby {container.name} sets {NAMES}, so {_ASYNCHRONOUS}",
                about_sync=True,
            )
    if names is not None and ("$" in names or names.unset):
        draft.warn(
            names.at,
            f"{NAMES} depends on a variable that is not set; specify the mode with --set sync=MODE",
            about_sync=True,
        )
        draft.unknown(Fact.SYNC, "depends on a variable that is not set", names.at)
    known = {
        name: value
        for name, value in parameters.items()
        if "$" not in value.replace("$user", "").replace("$libdir", "")
    }
    if not names:
        report_unseen(primary, draft, Fact.SYNC)
        for key, value in primary.env.items():
            if (
                re.search(r"(?<![A-Z])SYNC", key)
                and "COMMIT" not in key
                and value.lower() not in ("", "0", "off", "no", "false")
            ):
                draft.warn(
                    value.at,
                    f"{key} is not applied, so {_ASYNCHRONOUS}",
                    about_sync=True,
                )
    lines = {name: Assignment(value.at, "", name, str(value)) for name, value in known.items()}
    take_server_lines(draft, lines)
    take_checksums_and_hba(primary, draft)


def take_checksums_and_hba(container: Container, draft: Draft) -> None:
    """Import initdb's data checksums option, and the pg_hba.conf rules if the server has exactly one such file."""
    arguments = container.variable("POSTGRES_INITDB_ARGS", "POSTGRESQL_INITDB_ARGS")
    if arguments and (match := re.search(_CHECKSUMS, arguments)):
        draft.take(arguments.at, ("checksums",), not match[1])
    elif found := container.find(rf"\binitdb [^\n;&|]*?{_CHECKSUMS}"):
        draft.take(found.at, ("checksums",), not found.match[1])
    files = [file.source for file in container.files if "pg_hba" in file.name and "monitor" not in file.name]
    if len(files) == 1 and (source := files[0]):
        rules = hba_lines(expand(source.text, container.env))
        lines = [(At(source.file, number, "pg_hba"), rule) for number, rule in rules]
        take_hba(draft, lines)
        draft.hba.append(HbaRules(At(source.file, None, ""), lines))


def report_unseen(container: Container, draft: Draft, *facts: Fact) -> bool:
    """Warn, and mark ``facts`` as unknown, if the container has configuration that Outlast cannot read.

    ``facts`` are properties of the cluster, such as its synchronous mode. The unreadable configuration may be a
    missing file, the image, or a script that is not in the project. Return whether a warning was given.
    """
    is_stock = any(map(STOCK_IMAGE.fullmatch, container.repositories))
    if container.missing:
        where, at = f"{shown(container.missing[0])}, which is missing or unreadable", container.missing[0].at
    elif not is_stock and (container.stage is None or re.search("postgres|pg", container.base_image)):
        where, at = (
            f"the image {shown(container.base_image)}, which Outlast cannot inspect".replace("  ", " "),
            container.base_image.at,
        )
    elif container.unseen_scripts and not all(
        name in ("run.sh", "entrypoint.sh") and is_stock for name in container.unseen_scripts
    ):
        where, at = f"{container.unseen_scripts[0]}, which is not in the project", container.place("command")
    else:
        return False
    for fact in facts:
        draft.unknown(fact, f"may be set in {where}", at)
    draft.warn(
        at,
        f"{' and '.join(facts)} may be set in {where}; import that configuration too, or use --set",
        about_sync=Fact.SYNC in facts,
    )
    return True


def server_parameters(container: Container, draft: Draft, jobs: Iterable[Container] = ()) -> dict[str, Text]:
    """Return a server's parameters. ``jobs`` are the containers that may change them with ALTER SYSTEM."""
    options = _options(container)
    found = _bitnami(container)
    for file in _configuration_files(container, options.get("config_file"), draft):
        found |= _assignments(file, container, draft)
    scripted = _from_scripts(container, draft, options)
    # If a file sets synchronous_standby_names and a script clears it, keep the file's value. The script is assumed
    # to clear it only for the initial setup.
    if found.get(NAMES) and scripted.get(NAMES) == "":
        del scripted[NAMES]
    found |= scripted
    for job in jobs:
        if job.find(r"(?i)alter\s+system|postgresql\.(auto\.)?conf"):
            found |= _from_scripts(job, draft, {})
    if libraries := found.get("shared_preload_libraries"):
        own = [name for name in words_of(libraries) if name not in ("repmgr", "pgautofailover")]
        found["shared_preload_libraries"] = Text(",".join(own), libraries.at)
    return found | options


def _options(container: Container) -> dict[str, Text]:
    """Return the parameters on the server's command line."""
    lines = [
        (found.match.string[found.match.end() :], found.at) for found in container.find_all(_SERVER_COMMAND)
    ]
    lines += [
        (flags, flags.at) for name in ("POSTGRESQL_EXTRA_FLAGS",) if (flags := container.variable(name))
    ]
    options = {}
    for text, at in lines:
        line = re.split(r"\n(?!\s*-)", text.replace("\\\n", " "))[0]
        words = split_words(line if line.count('"') % 2 == 0 else line.rstrip().removesuffix('"'))
        for before, word in zip(["", *words], words, strict=False):
            match = re.fullmatch(r"(--|-c\s*|)([a-zA-Z][\w.-]*)=(.*)", word)
            if match and (match[1] or before == "-c"):
                value = match[3][1:-1] if re.fullmatch("'.*'", match[3]) else match[3]
                options[match[2].replace("-", "_").lower()] = Text(value, at)
    return options


def _configuration_files(container: Container, named: str | None, draft: Draft) -> list[ContainerFile]:
    """Return the configuration files that the server appears to read. Later ones take precedence."""
    files = [
        file
        for file in container.files
        if ".conf" in file.name and not _NOT_SERVER_FILE.search(file.name) and file.source
    ]
    used = []
    for file in sorted(files, key=lambda file: ("conf.d" in file.target or "auto" in file.name, file.target)):
        in_place = re.search(r"/bitnami/|/var/lib/(postgres|pgsql)|conf\.d/|\.sample$|/main/", file.target)
        is_copied = container.find(
            rf"{re.escape(file.target)}|(?<![\w./-]){re.escape(file.name)}|{re.escape(file.target.rpartition('/')[0])}/\*"
        )
        is_included = any(
            other.source and re.search(rf"(?m)^\s*include.*{re.escape(file.name)}", other.source.text)
            for other in files
        )
        by_argument = container.find(r"/\$1\.conf") and container.find(
            rf"\.sh {re.escape(file.name.removesuffix('.conf'))}\b"
        )
        if file.target == named or in_place or is_copied or is_included or by_argument:
            used.append(file)
        elif file.source and re.search(rf"(?m)^\s*{NAMES}", file.source.text):
            draft.warn(
                file.origin.at,
                f"{file.target} sets {NAMES}, but the server does not appear to read that file; if it does, import "
                "the file too",
                about_sync=True,
            )
        else:
            draft.leave_out(file.origin.at, f"the server does not appear to read {file.target}")
    return used


def _assignments(file: ContainerFile, container: Container, draft: Draft) -> dict[str, Text]:
    assert file.source is not None
    mounted = {part for other in container.files for part in other.target.split("/")[-2:]}
    text = re.sub(  # Drop includes of files that the container has: the caller reads those itself.
        r"(?m)^[ \t]*include\w*[ =]+'(?:.*/)?([^/']+)/?'.*",
        lambda line: "" if line[1] in mounted else line[0],
        expand(file.source.text, container.env),
    )
    try:
        lines = read_conf(replace(file.source, text=text), draft).values()
    except ConfigError as error:
        draft.warn(
            At(file.source.file, error.line, ""),
            "this file was skipped, because this line is not a PostgreSQL setting",
        )
        return {}
    return {line.name.lower(): Text(line.value, line.at) for line in lines}


def _from_scripts(container: Container, draft: Draft, options: Mapping[str, Text]) -> dict[str, Text]:
    """Return the parameters for replication that scripts append to a file or set with ALTER SYSTEM."""
    found: dict[str, Text] = {}
    for script in (*(container.stage.runs if container.stage else ()), *container.startup):
        mentioned: At | None = None
        for match in re.finditer(rf"{_IN_SCRIPTS.pattern}|(?<!SHOW )(?<!show ){NAMES}", script.text):
            at = At(script.file, script.text.count("\n", 0, match.start()) + 1, match["name"] or NAMES)
            line = script.text[script.text.rfind("\n", 0, match.start()) + 1 : match.start()]
            if not match["name"]:
                mentioned = at
            elif match["name"] not in options and not re.search(
                r"(\bs[/|][^/|]*|\bgrep\b[^|&]*|pg_ctl.*)$", line
            ):
                value = re.sub(r"""^\\?(['"])(.*?)\\?\1$""", r"\2", match["value"]).replace('\\"', '"')
                value = Text(re.sub(r"[/|]g?$", "", value) if "sed" in line else value, at)
                if match["name"] == NAMES and (
                    is_conditional(script.text, match.start()) or found.get(NAMES, value) != value
                ):
                    draft.warn(
                        at,
                        f"a script decides at run time whether to set {NAMES}; check the imported sync mode, and "
                        "correct it with --set if necessary",
                        about_sync=True,
                    )
                    value = value or found.get(NAMES, value)
                found[match["name"]] = value
        if mentioned and NAMES not in found and NAMES not in options:
            draft.warn(
                mentioned,
                f"a script may set {NAMES} in a way that Outlast cannot evaluate; specify the mode with --set "
                "sync=MODE",
                about_sync=True,
            )
            draft.unknown(Fact.SYNC, "set by a script", mentioned)
    return found


def _bitnami(container: Container) -> dict[str, Text]:
    """Return the parameters that Bitnami's images derive from environment variables."""
    found = {name: value for name in _BITNAMI if (value := container.variable(f"POSTGRESQL_{name.upper()}"))}
    count = container.env.get(
        "POSTGRESQL_NUM_SYNCHRONOUS_REPLICAS", container.env.get("POSTGRES_NUM_SYNCHRONOUS_REPLICAS")
    )
    if count is not None and count.unset:
        found[NAMES] = count
    elif count and count != "0":
        if not re.fullmatch("[0-9]{1,2}", count):
            raise count.at.error(f"must be a number of standbys, got {shown(count)}")
        method = container.variable("POSTGRESQL_SYNCHRONOUS_REPLICAS_MODE") or ""
        found[NAMES] = Text(f"{method} {count} (*)".strip(), count.at)
        if mode := container.variable(
            "POSTGRESQL_SYNCHRONOUS_COMMIT_MODE", "POSTGRES_SYNCHRONOUS_COMMIT_MODE"
        ):
            found["synchronous_commit"] = mode
    return found
