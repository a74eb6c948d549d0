"""Takes a backup with the user's job or tool, and unpacks it on an empty host."""

from __future__ import annotations

import contextlib
import json
import re
from abc import ABC, abstractmethod
from collections.abc import AsyncIterator, Sequence
from dataclasses import asdict, dataclass, replace
from hashlib import sha256
from shlex import join
from typing import Final

from outlast._internal.base.errors import ClusterError, UnavailableError
from outlast._internal.base.private_files import write_private
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.deployment.collect.backup_jobs import deletes_files
from outlast._internal.deployment.commands import with_constants
from outlast._internal.deployment.hosts import Stack
from outlast._internal.lab.hosts.base import Completed, Lab
from outlast._internal.lab.interfaces.recovery import InconclusiveError, UsedMethod
from outlast._internal.places.as_written.disaster.manager import Disaster
from outlast._internal.places.as_written.disaster.tools import ToolSteps
from outlast._internal.places.as_written.production.backup_jobs import BackupJob
from outlast._internal.places.as_written.production.backups import BackupPlan
from outlast._internal.places.as_written.production.date_choices import date_choice
from outlast._internal.places.as_written.production.deletion_rules import most_kept
from outlast._internal.places.as_written.production.job_forms import form_doubt
from outlast._internal.places.as_written.production.job_limits import dropped_wal_risk
from outlast._internal.places.as_written.production.pgbackrest import server_service
from outlast._internal.places.as_written.running.cluster import StackCluster
from outlast._internal.places.as_written.running.job_users import JobUsers
from outlast._internal.places.as_written.running.restored_server import ServerEnvironment
from outlast._internal.places.as_written.running.scripts import COPY_S, quoted, try_script, try_service
from outlast._internal.postgres.faults.sql_fault import rows
from outlast._internal.results.history.scripts import NOT_FOUND

BACKUP_S: Final = 180.0
_OTHER_JOBS_MAX: Final = 3
TOOL_ERROR: Final = re.compile(r"(?s)(ERROR: \[\d+\]|pg_basebackup: error): .*")
_OPEN_LINE_END: Final = re.compile(r"(?<=[a-z])\n(?=\s*[A-Z])")
"""Matches where one message ends without a full stop, and the next begins."""
_LACKED_BY_LAB: Final = re.compile(
    r"not found|No such file or directory|Directory nonexistent|resolve|could not translate|unreachable"
)
"""Matches the errors of a job that may need a program, a path or a host that only the lab lacks."""
_BUILTIN_OF_BASH: Final = re.compile(r"(?<=\d: )(source|\[\[|declare|let|pushd|shopt|function): not found")
_LOG: Final = re.compile(r"""(?:2>>?|&>>?|>>?(?=\s*\S+\s+2>&1))\s*["']?(/(?!dev/)[\w./-]+)""")
"""Matches a file to which a command redirects its errors."""
_DIRECTLY_IN_RUN: Final = re.compile(r"/run/[\w.-]+\W+(\[\d+\] )?Read-only file system")
_IN_ROOTS_HOME: Final = re.compile(r"(initial working|current) directory|change directory to .?/root")
_READS_AGES: Final = re.compile(r"-[mc](min|time)\b|-newer|\s-[no]t\s|\bstat\b|\+%s|\binfo\b")
_LOG_LINES: Final = 3
NO_JOB: Final = "your files show no job that takes a base backup"
_NO_JOB_RISK: Final = "Your files show no job that takes a base backup. An archive alone restores nothing."


@dataclass(frozen=True, slots=True)
class JobRun:
    """One run of a user's job.

    Attributes:
        lacks_rights: Whether the job ended as `done` with its user's rights, and took its backup only with root's.
        log: The end of the files to which a failed job redirects its output.
    """

    job: BackupJob
    done: Completed
    has_backup: bool
    lacks_rights: bool = False
    log: str = ""

    @property
    def output(self) -> str:
        return self.done.stdout + self.done.stderr


async def start_job(lab: Lab, job: BackupJob, *, has_users_rights: bool = False) -> Completed:
    """Run a job as its scheduler would. Raises ClusterError if it does not end."""
    if job.unit:
        return await try_service(lab, job.host, job.unit, BACKUP_S, has_users_rights=has_users_rights)
    return await try_script(
        lab, job.host, job.script, BACKUP_S, user=job.user, has_users_rights=has_users_rights
    )


def _failure_of(job: BackupJob) -> str:
    remark = job.remark and f" ({job.remark})"
    return f"your backup job at {job.place} failed{remark}"


def _date_risk(job: BackupJob) -> str:
    if not date_choice(job.code):
        return ""
    return (
        f"Your job at {job.place} may choose by the date what it does, and the lab saw only today's choice."
    )


class BackupTool(ABC):
    """One of the two tools that a lab can run.

    Attributes:
        cleaning_jobs: The jobs that succeeded without a backup and may delete files, as ``backup.sh cleanup`` would.
        backup_host: The host whose job took a backup that can prove a restore, or "".
        users: What the users of the jobs were seen to do.
    """

    name: str

    def __init__(self, cluster: StackCluster, stack: Stack, plan: BackupPlan) -> None:
        self._cluster, self._lab, self._stack, self._plan = cluster, cluster.lab, stack, plan
        self._hosts = {host.name: host for host in stack.hosts}
        self.users = JobUsers(self._lab, stack)
        self.cleaning_jobs: list[BackupJob] = []
        self.backup_host = ""

    async def back_up(self, primary: str, kind: str) -> UsedMethod:
        """Run the user's job on each host that has it, until one takes a backup. If none can, use the tool itself."""
        runs = await self._run_jobs(primary) if kind == "full" else []
        if runs and runs[-1].has_backup:
            return await self._method_of(runs[-1], primary)
        method = UsedMethod(self.name, risk=_NO_JOB_RISK, obstacle=NO_JOB)
        if kind == "full" and self._plan.jobs:
            method = self._in_place_of(runs, primary)
        await self._begin(primary)
        await self._take_own(primary, kind)
        if not await self._has_new_backup(primary):
            raise ClusterError(f"{self.name} succeeded, but there is no new backup")
        return method

    async def back_up_again(self, job: BackupJob, primary: str) -> str:
        """Run a job beside its last backup, as on a later day. Return how it ended if it takes no backup, or ""."""
        await self._give_older_name()
        run = await self._run_job(job, primary)
        return "" if run.has_backup else self._ending(run)

    async def prepare_deletion(self, job: BackupJob) -> bool:
        """Put older backups in place if a job deletes files. Return whether it will meet any."""
        return deletes_files(job.code) and await self._add_older_backups(most_kept(job.code))

    async def later_risk(self, primary: str) -> str:
        """Return a sentence if the user's job takes no backup now that there is another primary, or ""."""
        try:
            await self._free_todays_name(primary)
            runs = await self._run_jobs(primary)
        except (ClusterError, UnavailableError) as error:
            return f"Your backup job could not be tested after the failover to {primary}: {error.message}."
        if runs[-1].lacks_rights:
            return f"After the failover to {primary}, {self._rights_doubt(runs[-1])}."
        if runs[-1].has_backup:
            return ""
        place, ending = runs[0].job.place, self._ending(runs[0])
        return f"After the failover to {primary}, your job at {place} took no backup. {ending}."

    async def back_up_after_restore(self, primary: str) -> str:
        """Run the user's job on a restored cluster. Return a sentence if it succeeds without a backup, or "".

        Raises ClusterError if it fails.
        """
        async with self.keeping_last_backup():
            await self._free_todays_name(primary)
            runs = await self._run_jobs(primary)
        if runs[-1].has_backup:
            return ""
        run = next((run for run in runs if TOOL_ERROR.search(run.output)), runs[0])
        if run.done.code:
            raise ClusterError(f"{_failure_of(run.job)} on {run.job.host}. {self._ending(run)}")
        return f"After the restore, your job at {run.job.place} took no backup. {self._ending(run)}."

    @contextlib.asynccontextmanager
    async def keeping_last_backup(self) -> AsyncIterator[None]:
        """Put the last backup back after the block, if the lab made room for a new one in vain."""
        yield

    async def _run_jobs(self, primary: str) -> list[JobRun]:
        """Run the best job of each host, until one takes a backup."""
        runs: list[JobRun] = []
        for job in self._first_jobs(primary):
            if job.doubt:
                continue
            runs.append(await self._run_job(job, primary))
            if runs[-1].has_backup:
                break
        return runs

    async def _run_job(self, job: BackupJob, primary: str) -> JobRun:
        # The checkpoint that a job asks for may be spread over minutes, unless it has little to write.
        await rows(self._cluster, primary, "CHECKPOINT", timeout_s=scaled(COPY_S))
        await self._begin(primary)
        # A run with root's rights leaves files with which the next would succeed, so the lab keeps the refusal.
        refusal = (
            self._lab.hosts[job.host].folder / f"refused-{sha256(job.place.encode()).hexdigest()[:8]}.json"
        )
        if refusal.exists():
            limited = Completed(**json.loads(refusal.read_text()))
        else:
            with self.users.watching(f"your job at {job.place}", job.host, job):
                limited = await start_job(self._lab, job, has_users_rights=True)
            if await self._has_new_backup(primary):
                return JobRun(job, limited, has_backup=True)
        # The user's hosts may have a directory or a rule for sudo that their files lack, so this is no failure yet.
        done = await start_job(self._lab, job)
        if not await self._has_new_backup(primary):
            return JobRun(job, done, has_backup=False, log=await self._log_of(job) if done.code else "")
        write_private(refusal, json.dumps(asdict(limited)))
        return JobRun(job, limited, has_backup=True, lacks_rights=True, log=await self._log_of(job))

    async def _log_of(self, job: BackupJob) -> str:
        logs = sorted(set(_LOG.findall(with_constants(job.code))))
        if not logs:
            return ""
        ends = await try_script(self._lab, job.host, f"tail -qn {_LOG_LINES} {join(logs)}")
        return "\n".join(dict.fromkeys(ends.stdout.splitlines()))  # the job has run twice

    def _rights_doubt(self, run: JobRun) -> str:
        remedy = "If your hosts give it that path or that rule for sudo, add it to their files"
        if run.job.user == "root" and _IN_ROOTS_HOME.search(run.output + run.log):
            remedy = "It starts in /root, which only root may enter. Begin its script with cd /"
        elif _DIRECTLY_IN_RUN.search(run.output + run.log):
            remedy = (
                "A reboot empties /run, so use /run/lock, or create the path with a file in /etc/tmpfiles.d"
            )
        ending = self._ending(run).replace(
            "Read-only file system", "Permission denied"
        )  # as a real host says
        return f"your job at {run.job.place} took no backup until the lab gave it root's rights. {ending}. {remedy}"

    async def _method_of(self, run: JobRun, primary: str) -> UsedMethod:
        """Return what a job's backup proves, given how the job ended and what its host runs next."""
        job, doubt = run.job, form_doubt(self._stack, run.job)
        risks = [self._storage_risk(), self._idle_job_risk(), _date_risk(job), dropped_wal_risk(self._stack)]
        if run.lacks_rights and not doubt:
            doubt = self._rights_doubt(run)
        elif run.done.code and self._storage_risk():  # the step that failed may be the one that stores it
            doubt = (
                f"your job at {job.place} failed, and left its backup only on {job.host}. {self._ending(run)}"
            )
        elif run.done.code:
            risks.append(f"Your job at {job.place} took a backup, and then failed. {self._ending(run)}.")
        if not doubt and self._reuses_name():
            doubt = await self._second_run_doubt(job, primary)
        elif not doubt and await self.prepare_deletion(job):
            await self._check_retention(job, primary)
        elif not doubt:
            async with self.keeping_last_backup():
                await self._free_todays_name(primary)
                doubt = await self._second_run_doubt(job, primary)
        if not doubt:
            await self._check_other_hosts(job, primary)
        others = [other for other in self._plan.jobs if other.host == job.host and other.code != job.code]
        # A job that may only clean the archive must run, however many others come before it.
        deleting = [other for other in others[_OTHER_JOBS_MAX:] if deletes_files(other.code)]
        for other in (*others[:_OTHER_JOBS_MAX], *deleting):
            risks.append(await self._other_job_risk(other, primary))
        doubt = doubt or self.users.seen_doubt()
        risk = " ".join(filter(None, risks))
        self.backup_host = "" if doubt else job.host
        return UsedMethod(f"your job at {job.place}", risk=risk, doubt=doubt, is_users_job=True)

    async def _check_other_hosts(self, job: BackupJob, primary: str) -> None:
        """Run the other hosts' jobs that may delete files. Raises InconclusiveError if one removes the new backup."""
        for other in self._first_jobs(primary):
            if other.host == job.host or other.doubt or not deletes_files(other.code):
                continue
            if not self._lab.hosts[other.host].is_on or not await self._has_new_backup(primary):
                continue
            await self.prepare_deletion(other)
            await start_job(self._lab, other)
            if not await self._has_new_backup(primary):
                raise InconclusiveError(
                    f"your job at {other.place} deleted the backup that {job.host} had taken, and took none"
                )

    async def _check_retention(self, job: BackupJob, primary: str) -> None:
        """Run a job beside older backups. Raises InconclusiveError if it then leaves no new one."""
        await self._free_todays_name(primary)
        run = await self._run_job(job, primary)
        if not run.has_backup:
            raise InconclusiveError(
                f"your job at {job.place} left no new backup once it had older ones beside it, so it may delete "
                f"the newest. {self._ending(run)}"
            )

    async def _second_run_doubt(self, job: BackupJob, primary: str) -> str:
        run = await self._run_job(job, primary)
        if run.lacks_rights:
            return self._rights_doubt(run)
        if run.has_backup:
            return ""
        run = replace(run, log=await self._log_of(job))
        has_failed = run.done.code or TOOL_ERROR.search(run.output + run.log)
        if not has_failed and _READS_AGES.search(job.code):  # it may wait until its last backup is older
            return ""
        return (
            f"your job at {job.place} works only once, unless something else removes what it leaves behind. "
            f"Its second run took none. {self._ending(run)}"
        )

    async def _other_job_risk(self, job: BackupJob, primary: str) -> str:
        """Run a further job, such as that for differential backups. Return a sentence if it takes none, or ""."""
        if job.doubt:
            return f"Your job at {job.place} may take no backup: {job.doubt}."
        try:
            await self.prepare_deletion(job)
            run = await self._run_job(job, primary)
        except (ClusterError, UnavailableError) as error:
            return f"Your job at {job.place} could not be tested: {error.message}."
        if not run.has_backup and not run.done.code and deletes_files(job.code):
            self.cleaning_jobs.append(job)
            return ""
        return (
            ""
            if run.has_backup and not run.lacks_rights
            else f"Your job at {job.place} took no backup. {self._ending(run)}."
        )

    def _first_jobs(self, primary: str = "") -> list[BackupJob]:
        """Return the best job of each host, that of the primary first."""
        jobs = {job.host: job for job in reversed(self._plan.jobs)}
        return sorted(jobs.values(), key=lambda job: (job.host != primary, job.host))

    def _idle_job_risk(self) -> str:
        """Return a sentence if some host has jobs, but may run none of them, or ""."""
        for job in self._first_jobs():
            if job.doubt:
                return f"On {job.host}, your job at {job.place} may take no backup: {job.doubt}."
        return ""

    def _in_place_of(self, failures: Sequence[JobRun], primary: str) -> UsedMethod:
        """Return what the tool's own backup proves after these failures. Raises ClusterError if a job is at fault."""
        first = self._first_jobs(primary)[0]
        if first.doubt:  # the jobs of the standbys may be meant to fail
            return UsedMethod(self.name, doubt=f"your job at {first.place} proves nothing: {first.doubt}")
        for run in failures:
            if error := TOOL_ERROR.search(run.output):
                sentences = _OPEN_LINE_END.sub(".\n", error[0])
                raise ClusterError(f"{_failure_of(run.job)}: {quoted(self._lab, sentences)}")
        run = failures[0]
        if builtin := _BUILTIN_OF_BASH.search(run.output):
            remedy = "Set SHELL=/bin/bash in the crontab, or start the script with #!/bin/bash"
            raise ClusterError(f"{_failure_of(run.job)}: sh answered '{builtin[0]}'. {remedy}")
        if run.done.code not in (0, NOT_FOUND) and not _LACKED_BY_LAB.search(run.output + run.log):
            raise ClusterError(f"{_failure_of(run.job)}. {self._ending(run)}")
        doubt = f"your job at {run.job.place} left no backup that Outlast can find. {self._ending(run)}"
        return UsedMethod(self.name, doubt=doubt)

    def _ending(self, run: JobRun) -> str:
        output = quoted(self._lab, run.output).rstrip(".")
        if not output and (log := quoted(self._lab, run.log).rstrip(".")):
            return f"It exited with status {run.done.code}, and logged: {log}"
        return f"It exited with status {run.done.code}, and printed{f': {output}' if output else ' nothing'}"

    async def environment(self, node: str) -> ServerEnvironment:
        """Return the environment in which a server that is restored in a node's place reads the archive."""
        service = server_service(self._hosts[node])
        return ServerEnvironment(service.unit.name if service else "")

    def _storage_risk(self) -> str:
        """Return a sentence if the last backup would be lost with a node, or ""."""
        return ""

    def _reuses_name(self) -> bool:
        """Return whether the job's next backup may get the name of its last one."""
        return False

    async def _add_older_backups(self, kept: int) -> bool:
        """Put more than `kept` stand-ins for earlier backups beside the last one. Return False if there can be none."""
        return False

    async def _give_older_name(self) -> None:  # noqa: B027
        """Rename the last backup if it is named by the day."""

    async def _free_todays_name(self, primary: str) -> None:  # noqa: B027
        """Remove the last backup if it is named by the date, so that the job can run as on the next day."""

    @abstractmethod
    async def _begin(self, primary: str) -> None:
        """Note which backups exist."""

    @abstractmethod
    async def _has_new_backup(self, primary: str) -> bool: ...

    @abstractmethod
    async def _take_own(self, primary: str, kind: str) -> None: ...

    @abstractmethod
    async def unpack(self, host: str, like: str, instant: str) -> tuple[str, dict[str, str]]:
        """Fill the data directory of an empty host that has the files of the node `like`. Raises ClusterError.

        Returns:
            The backup's name, and the settings with which a server recovers to `instant`, or to the end for "".
        """

    def only_keeper(self) -> str:
        """Return the host that alone has the last backup, or ""."""
        return ""

    @abstractmethod
    async def runbook_steps(self, disaster: Disaster) -> ToolSteps:
        """Return the tool's part of the recovery runbook. Raises NoStepsError."""

    async def stand_in_for_operator(self, node: str) -> None:  # noqa: B027
        """Carry out the step of ``runbook_steps`` that has a ``stand_in`` in place of a command."""
