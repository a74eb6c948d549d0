"""Finds the cron jobs and systemd timers that take or delete physical backups, and the files that they need.

Every job is read, because only its scripts may show what it does. Of the other jobs, only a line that makes cron
ignore a backup job is kept.
"""

from __future__ import annotations

import posixpath
import re
from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Final

from outlast._internal.deployment.collect import scripts
from outlast._internal.deployment.collect.script_reader import ScriptReader
from outlast._internal.deployment.commands import code_of, with_constants
from outlast._internal.deployment.formats.crontab import CronLine, read_crontab
from outlast._internal.deployment.formats.units import UNIT_DIRECTORIES, load_unit
from outlast._internal.deployment.hosts import IGNORED_JOBS
from outlast._internal.deployment.remote import ask, encoded
from outlast._internal.deployment.stack.named_directories import directories_created, directories_named
from outlast._internal.deployment.timers import START_COMMANDS

_TAKES_BACKUP: Final = re.compile(
    r"\b(pg_basebackup|barman-cloud-backup(?!-)|backup-push|pg_backup_start|pg_start_backup)\b"
    r"|\b(?i:pgbackrest|barman|pg_probackup|pg_rman|pgmoneta|pg_backupcluster)[^\n|;&]*"
    r"""[ \t'"](base)?backup(?![\w/.=-])"""
)
_ONLY_MENTIONS: Final = re.compile(r"\b(echo|printf|logger|[ep]?grep|pidof)[ \t][^\n|;&]*")
_DELETES: Final = re.compile(
    r"(?<![\w.-])(rm|unlink|-delete|--remove-source-files|tmpwatch|tmpreaper)(?![\w.-])"
    r"|(os\.remove|\.unlink|\brmtree)\("
)
_BACKUP_PATH: Final = re.compile(
    r"(?i)(?<![\w.:/-])/(?!var/log|usr/|etc/|s?bin/)[\w./-]*(wal|xlog|archive|backup)"
)
_DIRECTLY_IN_ROOTS: Final = r"(?<![\w./-])(?:/var/log|/var/run|/run)/"
_REDIRECTED: Final = re.compile(rf""">\s*["']?({_DIRECTLY_IN_ROOTS}[\w.-]++)(?!/)""")
_LOG_OR_LOCK: Final = re.compile(rf"({_DIRECTLY_IN_ROOTS}[\w.-]*\.(?:log|lock|lck|pid|out|err))(?![\w./-])")
_CRON_VARIABLE: Final = re.compile(r"\s*(\w+)\s*=")
_CONTINUED_LINE: Final = re.compile(r"\A(?:.*\\\n)*.*")
_PERIODIC: Final = re.compile(r"/etc/cron\.(hourly|daily|weekly|monthly)/")
_IMPLICIT_VARIABLE: Final = re.compile(
    r"PATH|SHELL|HOME|LD_LIBRARY_PATH|(CRON_)?TZ|(PG|WAL[GE]_|BARMAN_|BACKUP_PATH|AWS_|AZURE_|GOOGLE_)\w*"
)
"""Matches the variables that cron or a backup tool reads, although no command names them."""
_PGBACKREST_CONFIG: Final = re.compile(
    r"""(?:--config(?:-include-path|-path)?|PGBACKREST_CONFIG\w*)[= ]+['"]?(/[\w./@+-]+)"""
)
_PGBACKREST_DIRECTORY: Final = re.compile(r"(?:lock|log|spool)-path *[= ] *(/[\w./@+-]+)")
_PGBACKREST_DEFAULTS: Final = ("/etc/pgbackrest.conf", "/etc/pgbackrest")


def takes_backup(text: str) -> bool:
    """Return whether a command or a script calls a tool to take a physical backup."""
    code = with_constants(code_of(text)).replace("\\\n", " ")
    return bool(_TAKES_BACKUP.search(_ONLY_MENTIONS.sub("", code)))


def deletes_files(code: str) -> bool:
    return bool(_DELETES.search(code))


def _may_delete_backups(text: str) -> bool:
    """Return whether a command or a script may delete WAL or backups, going by the names of its directories."""
    code = with_constants(code_of(text))
    return "pg_archivecleanup" in code or (deletes_files(code) and bool(_BACKUP_PATH.search(code)))


def files_of_root(code: str) -> list[str]:
    """Return the logs and locks that a job keeps directly in /var/log or /run. Only root can create them."""
    code = with_constants(code)
    return list(dict.fromkeys([*_REDIRECTED.findall(code), *_LOG_OR_LOCK.findall(code)]))


class BackupJobs:
    """The scheduled backup jobs of one host.

    Attributes:
        files: The text of the jobs' files, by path. A crontab has blank lines in place of its other jobs.
        directories: The directories that the jobs may write to, or create.
        users: The users that the jobs start as.
        is_complete: Whether the files of all scheduled jobs could be read.
    """

    def __init__(self, reader: ScriptReader, hostname: str) -> None:
        self._reader = reader
        self._hostname = hostname
        self.files: dict[str, str] = {}
        self.directories: set[str] = set()
        self.users: set[str] = set()
        self.is_complete = True
        self._is_debian = True
        self._ignored: dict[str, str] = {}

    async def find(self, users: Collection[str], drop_ins: Collection[str]) -> None:
        """Read the system's jobs and the crontabs of ``users``. Raises HostError.

        Args:
            drop_ins: The paths of the drop-ins of all the host's services.
        """
        found = await ask(self._reader.access, scripts.SCHEDULED_JOBS, sorted(users))
        self._is_debian = bool(found["debian"])
        self._ignored = found["ignored"]
        for path, text in (await self._reader.read(found["periodic"])).items():
            if await self._add_needs(text, posixpath.dirname(path), script=path):
                self.files[path] = text
        for path, text in (await self._reader.read(found["crontab"])).items():
            await self._add_crontab(path, text)
        await self._add_timers(found["timer"], [*drop_ins, *found["timer-drop-in"]], found["idle"])
        self._add_directories()
        if ignored := sorted(self._ignored.keys() & self.files.keys()):
            self.files[IGNORED_JOBS] = "".join(f"{path}: {self._ignored[path]}\n" for path in ignored)
        self.is_complete = not found["denied"] and not self._reader.denied

    def _add_directories(self) -> None:
        for path, text in self.files.items():
            self.directories.update(mention.directory for mention in directories_named(path, text))
            self.directories.update(directories_created(text), _PGBACKREST_DIRECTORY.findall(text))

    async def _add_needs(
        self, commands: str, directory: str = "", variables: str = "", script: str = ""
    ) -> str:
        """If a job takes or deletes backups, add the files that it needs and return all its code. Otherwise return "".

        Args:
            variables: The assignments that are in effect for the job, one on each line.
            script: The file whose text ``commands`` is, or "" for a command of a crontab or a service.
        """
        expanded = with_constants(f"{variables}\n{commands}").split("\n")
        commands = "\n".join(expanded[variables.count("\n") + 1 :])
        called = await self._reader.scripts_of(commands, directory)
        if not await self._handles_backups({**called, script: commands}):
            return ""
        code = "\n".join(with_constants(code_of(text)) for text in [commands, *called.values()])
        self.files |= called
        if "pgbackrest" in code.lower():
            await self._add_pgbackrest_configuration(f"{variables}\n{code}")
        await self._add_environment(code)
        if logs := files_of_root(code):
            self.files |= dict.fromkeys((await ask(self._reader.access, scripts.EXISTING, logs))["path"], "")
        return code

    async def _handles_backups(self, texts: Mapping[str, str]) -> bool:
        """Return whether a job's texts, by path, take backups or may delete them.

        The base system's own scripts do not count: APT's has an archive and backups too, but of packages.
        """
        if any(map(takes_backup, texts.values())):
            return True
        deleting = {path for path, text in texts.items() if _may_delete_backups(text)}
        if not deleting:
            return False
        of_system = await ask(self._reader.access, scripts.BASE_SYSTEM_FILES, sorted(filter(None, deleting)))
        return not deleting <= of_system["path"].keys()

    async def _add_environment(self, code: str) -> None:
        """Add the variables of /etc/environment that a job needs. PAM passes them to cron's jobs."""
        for path, text in (await self._reader.read(["/etc/environment"])).items():
            lines = self.files.get(path, "").splitlines()
            for line in text.splitlines():
                variable = _CRON_VARIABLE.match(line.removeprefix("export "))
                if variable and variable[1] != "PATH" and _is_needed(variable[1], code):
                    lines.append(line)
            if lines:
                self.files[path] = "".join(f"{line}\n" for line in dict.fromkeys(lines))

    async def _add_pgbackrest_configuration(self, code: str) -> None:
        named = _PGBACKREST_CONFIG.findall(code)
        listed = await ask(self._reader.access, scripts.LIST, [*named, *_PGBACKREST_DEFAULTS])
        paths = [path for path in listed["path"] if path in named or path.endswith(".conf")]
        self.files |= await self._reader.read(paths)

    async def _add_crontab(self, path: str, text: str) -> None:
        """Add a crontab's backup lines, the variables that they need, and the lines that make cron ignore them."""
        lines = text.split("\n")
        assigned: dict[str, int] = {}
        kept: set[int] = set()
        for index, line in enumerate(lines):
            if variable := _CRON_VARIABLE.match(line):
                assigned[variable[1]] = index
            elif code_of(line).strip():
                variables = "\n".join(lines[own] for own in assigned.values())
                # cron joins no lines, but whoever wrote a backslash meant it to.
                joined = _CONTINUED_LINE.findall("\n".join(lines[index:]))[0] if line.endswith("\\") else line
                if code := await self._add_needs(joined, variables=variables):
                    kept.update(range(index, index + joined.count("\n") + 1))
                    kept.update(own for name, own in assigned.items() if _is_needed(name, f"{line}\n{code}"))
        periodic = self._periodic_lines(lines) if path == "/etc/crontab" else set()
        if not kept and not periodic:
            return
        owner = posixpath.basename(path) if path.startswith("/var/") else ""
        crontab = read_crontab(encoded(text), owner=owner, is_debian=self._is_debian)
        jobs = [line for line in crontab.lines if line.number - 1 in kept]
        self.users.update(job.user for job in jobs if job.user)
        self._note_unexecutable(path, [job.command for job in jobs])
        deciding = crontab.lines if self._is_debian else jobs
        await self._note_unknown_users(path, deciding)
        fatal = next(({line.number - 1} for line in deciding if line.error), set())
        if not kept and not fatal:
            return
        if periodic:
            kept |= periodic | {own for name, own in assigned.items() if _is_needed(name, "")}
        blanked = "\n".join(line if index in kept | fatal else "" for index, line in enumerate(lines))
        self.files[path] = re.sub(r"\n+\Z", "\n", blanked)

    def _periodic_lines(self, lines: list[str]) -> set[int]:
        """Return the lines of /etc/crontab that run a directory with a backup script."""
        directories = {posixpath.dirname(path) for path in self.files if _PERIODIC.match(path)}
        return {index for index, line in enumerate(lines) if any(own in code_of(line) for own in directories)}

    async def _note_unknown_users(self, path: str, lines: Sequence[CronLine]) -> None:
        users = sorted({line.user for line in lines if line.user})
        unknown = (await ask(self._reader.access, scripts.UNKNOWN_USERS, users))["unknown"]
        affected = [own for own in self.files if path == "/etc/crontab" and _PERIODIC.match(own)]
        for line in lines:
            if line.user in unknown:
                reason = f"cron does not know the user of line {line.number} of {path}"
                self._ignored |= dict.fromkeys([path, *affected], reason)

    def _note_unexecutable(self, path: str, commands: Iterable[str]) -> None:
        """Note a job whose script lacks the permission that a lab gives to every script."""
        for program in (word for command in commands for word in command.split()[:1]):
            if program in self.files and program not in self._reader.executables:
                self._ignored[path] = f"{program} is not executable"

    async def _add_timers(
        self, names: Collection[str], drop_ins: Collection[str], idle: Collection[str]
    ) -> None:
        """Add the timers whose service takes a backup. A template's timer gets the name of its enabled instance.

        Args:
            idle: The timers that are enabled, but not active.
        """
        units = await self._reader.read(path for name in names for path in _unit_paths(name, "timer"))
        timers: dict[str, tuple[str, str]] = {}
        for name in names:
            if path := next((path for path in _unit_paths(name, "timer") if path in units), ""):
                timers[f"{posixpath.dirname(path)}/{name}.timer"] = (
                    _service_of(name, units[path]),
                    units[path],
                )
        places = {path for service, _ in timers.values() for path in _unit_paths(service, "service")}
        units = await self._reader.read(
            [*places, *(path for path in drop_ins if path.rpartition(".d/")[0] in places)]
        )
        for path, (service, text) in timers.items():
            unit = load_unit(service, units, units.__getitem__, self._hostname)
            if unit is None:
                continue
            commands = unit.all(*START_COMMANDS)
            commands += [f". {file.lstrip('-')}" for file in unit.all("EnvironmentFile")]
            variables = [f"{name}={value}" for name, value in unit.environment(lambda _path: "").items()]
            if await self._add_needs("\n".join(commands), unit.get("WorkingDirectory"), "\n".join(variables)):
                self.files[path] = text
                self.users.add(unit.get("User") or "root")
                self.files |= {own: units[own] for own in unit.paths}
                name = posixpath.basename(path).removesuffix(".timer")
                directories = tuple(f"{place}.d/" for place in _unit_paths(name, "timer"))
                self.files |= await self._reader.read(own for own in drop_ins if own.startswith(directories))
                self._note_unexecutable(path, unit.all("ExecStart"))
                if name in idle:
                    self._ignored[path] = f"{name}.timer is not active"


def _is_needed(variable: str, code: str) -> bool:
    return bool(_IMPLICIT_VARIABLE.fullmatch(variable) or re.search(rf"\b{variable}\b", code))


def _unit_paths(name: str, kind: str) -> list[str]:
    """Return where the file of a unit or of its template may be, in systemd's order of precedence."""
    stems = (name, re.sub("@.*", "@", name))
    return [f"{top}/{stem}.{kind}" for stem in stems for top in UNIT_DIRECTORIES]


def _service_of(timer: str, text: str) -> str:
    stated = re.search(r"(?m)^Unit\s*=\s*(\S+)\.service", text)
    return stated[1].replace("%i", timer.partition("@")[2]) if stated else timer
