"""Finds what else on a host touches the paths of its backups. Only what the lab ran or obeyed can prove a restore."""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterator, Sequence
from fnmatch import fnmatchcase
from pathlib import PurePosixPath
from typing import Final

from outlast._internal.deployment.commands import code_of, parsed_invocations, with_constants
from outlast._internal.deployment.formats.units import load_unit
from outlast._internal.deployment.formats.user_rights import switched_users
from outlast._internal.deployment.hosts import FIRST_BOOT, LEFT_OUT_COMMAND, Stack, StackHost
from outlast._internal.deployment.red_hat import red_hat_hosts
from outlast._internal.deployment.services import services_at_boot, skip_reason
from outlast._internal.deployment.stack.facts import host_facts, postgres_home
from outlast._internal.deployment.stack.used_files import text_read_by
from outlast._internal.deployment.timers import timers_of
from outlast._internal.places.as_written.guest.pgbackrest import is_directory
from outlast._internal.places.as_written.production.archive import archive_command, is_inside
from outlast._internal.places.as_written.production.archive_cleanups import archive_cleanups
from outlast._internal.places.as_written.production.backup_jobs import (
    BackupJob,
    other_jobs,
    scripts_in,
    with_scripts,
)
from outlast._internal.places.as_written.production.cron_jobs import cron_jobs
from outlast._internal.places.as_written.production.deletion_rules import paths_in
from outlast._internal.places.as_written.production.harmless_files import harmless_form, is_harmless
from outlast._internal.places.as_written.production.pgbackrest import (
    config_files,
    stated_options,
    stated_repositories,
)
from outlast._internal.places.as_written.production.settings import recovery_settings

_NAMED: Final = re.compile(r"(?<![\w./})*%])/[\w*?][\w./*?@+-]*")
_SYSTEM_DIRECTORY: Final = re.compile(
    r"/(dev|proc|sys|s?bin|lib(64)?|usr/(s?bin|lib(64)?|share|pgsql-\d+))(/.*)?|/(etc|run|tmp|usr|var|root)?"
    r"|/usr/local(/s?bin)?|/var/(cache|lib|lock|log|run|spool|tmp)|/run/lock|/etc/(default|sysconfig|cron\.\w+)"
    r"|(/var)?/run/postgresql|/var/log/postgresql"
)
_MOUNT_PARENTS: Final = ("/srv", "/mnt", "/opt", "/home")
_READ_BY_SYSTEM: Final = re.compile(
    r"/(etc|lib|usr/lib|usr/local/(etc|lib/systemd)|var/spool)/.*|.*/\.[^/]+(/.*)?"
)
"""Matches the files that a host may act on although nothing names them."""
_OBEYED: Final = re.compile(
    rf"{FIRST_BOOT}|/etc/(outlast|postgresql(-common)?|pgbackrest|sudoers\.d)/.*"
    r"|/etc/(environment|sudoers|passwd|pgbackrest\.conf)|.*/\.(pgpass|pg_service\.conf|ssh/config)|.*\.preset"
)
_PGBACKREST_PATHS: Final = {
    "lock-path": "/tmp/pgbackrest",
    "log-path": "/var/log/pgbackrest",
    "spool-path": "/var/spool/pgbackrest",
}
_ONLY_READS: Final = re.compile(
    r"(cat|cut|date|df|du|echo|[ef]?grep|head|hostname|jq|logger|ls|mailx?|printf|stat|tail|test|tr|true|wc"
    r"|pg_verifybackup|find(?!.* -(delete|exec|ok|f[lp])))( .*)?"
    r"|pgbackrest( -\S+)* (check|expire|info|verify|version)( -\S+)*"
)
_DISABLES_PGBACKREST: Final = re.compile(
    r"\bpgbackrest\s[^;&|\n]*(?<![\w-])(stop|stanza-delete|repo-rm)(?![\w-])"
)
_NEVER_OBEYED: Final = re.compile(r"/etc/(fstab|exports.*|logrotate\..*)|.*/tmpfiles\.d/.*")
_OUTPUT: Final = re.compile(r""">\|?\s*["']?(/[^\s"';&|)]+)""")


def surroundings_doubt(stack: Stack, jobs: Sequence[BackupJob]) -> str:
    """Return a sentence about a line that names a path of the backups, and that the lab did not act on, or ""."""
    cleaning = {(cleanup.job.host, cleanup.job.code) for cleanup in archive_cleanups(stack)}
    others = [job for job in other_jobs(stack) if (job.host, job.code) not in cleaning]
    for host in stack.hosts:
        own = [job for job in jobs if job.host == host.name]
        paths = _BackupPaths(stack, host, own)
        for job in (*others, *_left_out_services(host)):
            if job.host == host.name and (path := _changed_by(host, job, paths)):
                return (
                    f"your job at {job.place} may change {path}, and the lab did not run it before the restore. "
                    "Make it a step of the backup job"
                )
        for file in _unobeyed_files(stack, host, paths):
            if doubt := _file_doubt(stack, host, file, paths, own):
                return doubt
    return ""


def _left_out_services(host: StackHost) -> Iterator[BackupJob]:
    """Yield each command of the services that the lab has replaced with idle ones. An exporter only reads."""
    for path in host.matching("*.service"):
        for line in host.text(path).split("\n"):
            if line.startswith(LEFT_OUT_COMMAND) and "exporter" not in path:
                code = with_scripts(host, line.removeprefix(LEFT_OUT_COMMAND))
                yield BackupJob(host.name, host.source(path).file, "root", "", "", code, {})


class _BackupPaths:
    """The paths that a host's backup jobs and its archiving use.

    Attributes:
        code: Their commands, with the scripts that those call.
    """

    def __init__(self, stack: Stack, host: StackHost, jobs: Sequence[BackupJob]) -> None:
        self._users: dict[str, set[str]] = {}
        self._data = host_facts(host)["data"].rstrip("/")
        self._home = postgres_home(host)
        self._configs = {service.config for service in services_at_boot(host)}
        self.code = ""
        if command := archive_command(stack, host):
            commands = "\n".join([command, *recovery_settings(stack, "restore_command")])
            self._add_code(stack, host, with_scripts(host, commands), {"postgres"})
        for job in jobs:
            unit = load_unit(job.unit, host.files, host.text, host.name) if job.unit else None
            stated = unit.all("WorkingDirectory", "ReadWritePaths", "EnvironmentFile") if unit else []
            values = [value for name, value in job.variables.items() if name not in ("PATH", "HOME")]
            code = "\n".join([job.code, *values, *(value.lstrip("-") for value in stated)])
            self._add_code(stack, host, code, {job.user, *switched_users(job.code)})

    def _add_code(self, stack: Stack, host: StackHost, code: str, users: set[str]) -> None:
        self.code += f"\n{code}"
        paths = [*paths_in(with_constants(code)), *scripts_in(host, code)]
        if "pgbackrest" in code:
            repositories = stated_repositories(stack, host).values()
            paths += [repository["path"] for repository in repositories if is_directory(repository)]
            options = [*stated_options(stack, host), *stated_options(stack, host, "backup")]
            for name, default in _PGBACKREST_PATHS.items():
                paths += [option.value for option in options if option.name == name] or [default]
            paths += config_files(stack, host)
        for path in map(posixpath.normpath, paths):
            is_in_data = bool(self._data) and is_inside(path, [self._data])
            if not (is_in_data or self._is_of_system(path) or path in (*_MOUNT_PARENTS, *self._configs)):
                self._users.setdefault(path, set()).update(users - {"root"})

    def _is_of_system(self, path: str) -> bool:
        """Return whether the cluster itself would not run if something took a directory away."""
        holds_data = bool(self._data) and is_inside(self._data, [path])
        return bool(_SYSTEM_DIRECTORY.fullmatch(path)) or holds_data or path == self._home

    def named_in(self, text: str) -> list[str]:
        """Return the paths that a text names: directly, by a pattern, by a parent or by a file inside."""
        words = [posixpath.normpath(word) for word in _NAMED.findall(text)]
        words = [word for word in words if not self._is_of_system(word)]
        return [path for path in self._users if any(_meets(word, path) for word in words)]

    def users_of(self, paths: Sequence[str]) -> set[str]:
        return {user for path in paths for user in self._users[path]}


def _meets(pattern: str, path: str) -> bool:
    pairs = zip(PurePosixPath(pattern).parts, PurePosixPath(path).parts, strict=False)
    is_dated = path.endswith(("-", "_"))  # the name goes on with something that the job computes
    return all(fnmatchcase(part, wanted) for wanted, part in pairs) or (is_dated and pattern.startswith(path))


def _changed_by(host: StackHost, job: BackupJob, paths: _BackupPaths) -> str:
    """Return a path of the backups that another job names, unless that job only reads, or ""."""
    code = with_constants(job.code)
    for output in _OUTPUT.findall(code):
        if (written := paths.named_in(output)) and not output.endswith(".log"):
            return written[0]
    named = paths.named_in(_OUTPUT.sub("", code))
    if _DISABLES_PGBACKREST.search(code) and "pgbackrest" in paths.code:
        return "pgBackRest's repository"
    if not named:
        return ""
    scripts = scripts_in(host, code)
    for line in code.replace("\\\n", " ").split("\n"):
        for call in parsed_invocations(line):
            command = " ".join([posixpath.basename(call.program), *call.arguments])
            if call.program not in scripts and not _ONLY_READS.fullmatch(command):
                return named[0]
    return ""


def _unobeyed_files(stack: Stack, host: StackHost, paths: _BackupPaths) -> Iterator[str]:
    """Yield the user's files that a real host may act on, apart from its jobs and what the lab's services read."""
    known = {*scripts_in(host, paths.code), *paths_in(paths.code), *config_files(stack, host)}
    is_debian = host.name not in red_hat_hosts(stack.hosts)
    known |= {job.path for job in cron_jobs(host, is_debian=is_debian)}
    for timer in timers_of(host):
        known |= {*timer.unit.paths, *(timer.service.paths if timer.service else ())}
    directories = []
    for service in services_at_boot(host):
        if not skip_reason(service):
            known |= {*service.unit.paths, service.config, *service.more_configs}
            known |= {
                *paths_in(text_read_by(service)),
                *map(_without_dash, service.unit.all("EnvironmentFile")),
            }
            directories.append(posixpath.dirname(service.config))
    directories = [own for own in directories if own and not _SYSTEM_DIRECTORY.fullmatch(own)]
    for path in sorted(filter(host.origin_of, host.files)):
        is_obeyed = path in known or _OBEYED.fullmatch(path) or is_inside(path, directories)
        is_link = re.search(r"\.target\.wants/", path)
        if _NEVER_OBEYED.fullmatch(path) or (
            _READ_BY_SYSTEM.fullmatch(path) and not is_obeyed and not is_link
        ):
            yield path


def _without_dash(path: str) -> str:
    return path.lstrip("-")


def _file_doubt(
    stack: Stack, host: StackHost, file: str, paths: _BackupPaths, jobs: Sequence[BackupJob]
) -> str:
    units = [f"{job.unit}.{kind}" for job in jobs if job.unit for kind in ("service", "timer")]
    for number, line in enumerate(code_of(host.text(file)).split("\n"), start=1):
        if not line.strip() or line.startswith(("Description=", "Documentation=", "After=")):
            continue
        code = with_constants(with_scripts(host, line)) if "/" in line else line
        named = paths.named_in(code)
        if named and is_harmless(stack, host, file, number, paths.users_of(named)):
            continue
        if named := named or [unit for unit in units if unit in re.split(r"[\s=]+", code)]:
            return (
                f"{host.source(file).file}:{number} may affect {named[0]}, which your backups need, and the lab "
                f"does not obey that file. {harmless_form(file)}"
            )
    return ""
