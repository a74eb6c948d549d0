"""Manages one run of a user's program: its set-up, its start, and the results that are collected at the end."""

from __future__ import annotations

import asyncio
import json
import math
import re
import shutil
from collections.abc import Iterator, Sequence
from dataclasses import replace
from http import HTTPStatus
from pathlib import Path
from typing import Final
from urllib.parse import quote

from outlast._internal.base.clock import now_ns
from outlast._internal.base.private_files import write_private
from outlast._internal.base.secrets import redacted_log, secrets_of_program
from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.base.units import NS_PER_S
from outlast._internal.base.wording import joined
from outlast._internal.drill.run.stored_configuration import known_secrets
from outlast._internal.drill.workloads.base import LoadContext
from outlast._internal.drill.workloads.config import WORKER_ENV, WorkerConfig
from outlast._internal.lab.clusters.health import wait_until_healthy
from outlast._internal.lab.hosts import outside_sockets
from outlast._internal.lab.interfaces.safety import ConfinesLoad
from outlast._internal.postgres.application import (
    environment,
    http_settings,
    http_start,
    private_directory,
    sql_checks,
    worker,
)
from outlast._internal.postgres.application.activity import ActivityWatch
from outlast._internal.postgres.application.env_secrets import secrets_of_env_files
from outlast._internal.postgres.application.id_check import IdCheck
from outlast._internal.postgres.application.output_times import OutputTimes
from outlast._internal.postgres.application.output_watch import OutputWatch
from outlast._internal.postgres.application.preparation import Preparation
from outlast._internal.postgres.application.primary_name import PrimaryName
from outlast._internal.postgres.application.program_start import ProgramStart
from outlast._internal.postgres.application.recorded import attempts, own_attempts, reported_ns, with_commits
from outlast._internal.postgres.application.rehearsal import ProgramRehearsal
from outlast._internal.postgres.application.request_numbers import NumberedRequests, not_compared
from outlast._internal.postgres.application.request_writes import shows_work
from outlast._internal.postgres.application.settings import ProgramSettings
from outlast._internal.postgres.application.tables import Tables
from outlast._internal.postgres.application.watch import CommitWatch, Measured
from outlast._internal.postgres.builds.clients import client_bin_dir
from outlast._internal.postgres.clients.own_program import ENDED, STARTED
from outlast._internal.postgres.endpoint import endpoint_of
from outlast._internal.results.checkers.causes.symptoms import first_fault_ns
from outlast._internal.results.history.history import History
from outlast._internal.results.history.http import last_steady_ns
from outlast._internal.results.history.op import NEVER, Ops, Outcome
from outlast._internal.results.history.programs import (
    OUTPUT_FILE,
    IdComparison,
    ProgramRecord,
    RequestChanges,
)
from outlast._internal.results.history.reading import read_recent, recordings

_START_TIMEOUT_S: Final = 60.0
_CATCH_UP_S: Final = 120.0
_OWN_WORKERS_S: Final = 30.0
_OTHER_WORKERS_S: Final = 120.0
_POLL_S: Final = 0.1
_CONFIRM_NS: Final = 2 * NS_PER_S
_LEARN_S: Final = 5.0
_LEARN_MAX_S: Final = 50.0
"""The default limit on observing the program before the fault. It covers three runs of a job with a 15 s interval."""


class ProgramSession:
    """One run of a user's program, from set-up to results. Implements ``drill.workloads.programs.ProgramRun``."""

    def __init__(
        self, context: LoadContext, config: WorkerConfig, settings: ProgramSettings, tables: Tables
    ) -> None:
        self._cluster, self._host, _, self._folder = context
        self._config = config
        self._settings = settings
        self._log = self._host.folder / f"log/{config.name}.log"
        self._secrets = [
            form for secret in known_secrets(self._cluster) for form in (secret, quote(secret, safe=""))
        ]
        self._output_times = OutputTimes(self._log)
        # Commits are read from the WAL only in a lab. The WAL of an attached cluster is not accessible, and also
        # holds other applications' commits.
        is_lab = not isinstance(self._cluster, ConfinesLoad)
        is_users_entry = settings.unassisted and self._cluster.spec.traits.runs_user_files
        self._name = PrimaryName(
            self._cluster, config, self._host.folder / worker.HOSTS_FILE, is_fixed=is_users_entry
        )
        self._watch = CommitWatch(self._cluster, config, tables, self._name.follow) if is_lab else None
        samples = self._host.folder / f"{config.name}{worker.SAMPLES_SUFFIX}"
        self._activity = (
            ActivityWatch(self._cluster, samples, self._watch, self._secrets) if self._watch else None
        )
        self._printed = (
            OutputWatch(self._cluster, self._watch, settings, self._secrets) if self._watch else None
        )
        self._control = self._printed.control if self._printed else None
        self._drain_file = self._host.folder / f"{config.name}{worker.DRAIN_SUFFIX}"
        self._pause_files = {
            request.key: worker.pause_file(self._drain_file, request.key)
            for request in settings.writing_requests
        }
        self._is_drained = self._are_requests_drained = True
        self._id_check = IdCheck(self._cluster, settings)
        self._proved_changes: RequestChanges = ()
        self._awaits_parts = False
        """Whether to wait for each of the program's activities to recover.

        An activity is a recurring piece of the program's work. The flag is False if the user injects the faults,
        because an activity's normal pause could then be mistaken for a fault.
        """
        self._answers: list[tuple[int, int]] = []
        self._variables = environment.program_environment(
            config, settings, is_lab=is_lab, is_users_entry=is_users_entry
        )
        self._secrets += http_settings.secrets([*settings.login, *settings.http], self._variables)
        self._secrets += secrets_of_program(self._variables, settings.commands)
        file_secrets = secrets_of_env_files(settings) if settings.argv else []
        self._secrets += file_secrets
        self._rehearsal = ProgramRehearsal(context, config.name, self._secrets)
        self._preparation = Preparation(self._host, config, settings, self._rehearsal)
        self._start_timeout_s = settings.start_timeout or scaled(_START_TIMEOUT_S)
        self._variables["PATH"] = f"{self._link_client_programs()}:{self._variables['PATH']}"
        self._application = self._for_worker(file_secrets, is_lab=is_lab)
        self._application_file = self._drain_file.with_suffix(".application")
        self.env = {**WORKER_ENV, worker.VARIABLE: self._application_file.name}

    def _for_worker(self, file_secrets: list[str], *, is_lab: bool) -> worker.Application:
        settings = self._settings
        return worker.Application(
            env=self._variables,
            file_secrets=file_secrets,
            stated_variables=list(settings.env),
            sidecars={name: list(sidecar) for name, sidecar in settings.sidecars.items()},
            start_timeout_s=self._start_timeout_s,
            setup=[list(argv) for argv in settings.setup],
            processes={name: list(argv) for name, argv in settings.processes.items()},
            wait_for_port=settings.wait_for_port,
            restart=settings.restart,
            runtime=self._cluster.lab.runtime if is_lab else "",
            silent_addresses=[node.address for node in self._cluster.spec.nodes if settings.unassisted],
            private_directory=settings.private_directory,
            login=[list(request) for request in settings.login],
            http=[list(request) for request in settings.http],
            http_rate_per_s=settings.http_rate,
            http_timeout_s=settings.http_timeout,
            describes_responses=bool(settings.control),
        )

    @property
    def secrets(self) -> Sequence[str]:
        return self._secrets

    def _link_client_programs(self) -> Path:
        links = self._host.folder / f"{self._config.name}-bin"
        shutil.rmtree(links, ignore_errors=True)
        links.mkdir()
        if directory := client_bin_dir(self._cluster):
            for name in environment.CLIENT_PROGRAMS:
                (links / name).symlink_to(directory / name)
        return links

    async def start(self) -> None:
        """Start the sidecars, run the set-up commands, and begin to watch the servers."""
        self._log.unlink(missing_ok=True)
        shutil.rmtree(self._host.folder / private_directory.STORE, ignore_errors=True)
        self._drain_file.unlink(missing_ok=True)
        for file in self._drain_file.parent.glob(f"{self._config.name}.pause*"):
            file.unlink()
        primary = (await self._cluster.view()).primary or self._cluster.spec.nodes[0].name
        if self._watch:
            self._name.follow(primary)
        else:
            http_start.check_ports_free([*self._settings.login, *self._settings.http])
        if not isinstance(self._cluster, ConfinesLoad):
            outside_sockets.require_blocking(self._host.folder)
        self._rehearsal.begin()
        write_private(self._application_file, json.dumps(self._application))
        await self._preparation.run(self.env)
        if self._settings.setup:
            await wait_until_healthy(self._cluster, _CATCH_UP_S, frozenset())
        await sql_checks.check_queries(self._cluster, primary, self._config.workload, self._settings)
        await self._id_check.note_earlier_ids(primary)
        self._rehearsal.forget_server_errors()  # those of the set-up, and of the queries just tried
        self._output_times.start()
        if self._watch:
            await self._watch.start()
        if self._activity and self._printed:
            self._activity.control = self._control
            self._activity.start()
            self._printed.start(self._log, self._drain_file.with_suffix(worker.RESPONSES_SUFFIX))

    async def wait_until_working(self, first_fault_s: float | None) -> None:
        """Wait until the program is working, and then observe its normal activity. Raises ProgramNotStartedError."""
        demands_writes = self._settings.demands_writes
        must_work = first_fault_s is not None or self._control is not None or demands_writes
        start = ProgramStart(self._config, self._settings, self._rehearsal, self._watch, self._recent_ops)
        await start.wait(self._start_timeout_s, must_work=must_work)
        is_rehearsed = self._control is not None and first_fault_s is not None
        if is_rehearsed and self._control and demands_writes:
            self._control.exchange()  # the control may have run with another setting
            is_rehearsed = self._pause_files.keys() <= dict(self._request_changes()).keys()
        await start.wait_for_work(
            self._activity if must_work else None, {} if is_rehearsed else self._pause_files
        )
        self._proved_changes = start.caused_changes
        if self._control and first_fault_s is None:
            self._control.request_changes = start.caused_changes
        await self._learn(first_fault_s)
        if first_fault_s is not None:
            start.check_running()

    def _request_changes(self) -> RequestChanges:
        """Return the changes that the requests must keep causing, as this run or its control has proved them."""
        if self._proved_changes or self._control is None:
            return self._proved_changes
        requests = {request.key: request for request in self._settings.writing_requests}
        return tuple(
            (key, change)
            for key, change in self._control.request_changes
            if key in requests and shows_work(change, requests[key], self._settings)
        )

    async def _learn(self, first_fault_s: float | None) -> None:
        """Observe the running program for long enough to know its regular activity by the time of the first fault."""
        activity, stated_s = self._activity, self._settings.learn
        if activity is None:
            return
        # Backdate the observation by a second, so that it includes the commit that showed the program to be working.
        activity.since_ns = now_ns() - NS_PER_S
        if self._control:
            self._control.since_ns, self._control.is_control = activity.since_ns, first_fault_s is None
        is_planned = first_fault_s is not None and math.isfinite(first_fault_s)
        lead_s = first_fault_s if first_fault_s is not None and is_planned else 0.0
        self._awaits_parts = is_planned
        # The setting ``learn`` is the interval of the program's rarest job. If it is set, wait until that job has run
        # again and the servers' statistics show the job's work.
        await asyncio.sleep(stated_s + _CONFIRM_NS / NS_PER_S if stated_s else _LEARN_S * is_planned - lead_s)
        deadline = activity.since_ns + max(_LEARN_MAX_S, 3 * (stated_s or 0) + _LEARN_S) * NS_PER_S
        while is_planned and now_ns() < deadline and not (ops := self._recent_ops()).f_is(ENDED).any():
            if not activity.has_rare_work(needs_writes=not reported_ns(ops, self._config)):
                break
            await asyncio.sleep(5 * _POLL_S)
        await activity.note_address_holders()
        activity.fault_ns = now_ns() + int(lead_s * NS_PER_S)

    def last_ack_ns(self) -> int:
        """Return when the program last worked. If it has several activities, the one seen least recently decides.

        A program that has exited counts as working, unless Outlast sends it HTTP requests.

        Outlast can take two seconds to see a logged error, so the program may seem to have recovered when it has not.
        In a lab with scheduled faults, this method therefore returns the earliest time that it has computed during the
        last two seconds.
        """
        ops, at_ns = self._recent_ops(), now_ns()
        urls_ns = [last_steady_ns(ops, self._config.workload, key) for key in range(len(self._settings.http))]
        worked_ns = min([self._last_work_ns(ops), *urls_ns])
        if not (self._awaits_parts and self._activity):
            return worked_ns
        if at_ns < self._rarest_job_due_ns():
            worked_ns = min(worked_ns, self._activity.fault_ns)
        self._answers = [answer for answer in self._answers if answer[0] > at_ns - _CONFIRM_NS]
        self._answers.append((at_ns, worked_ns))
        return min(worked_ns for _, worked_ns in self._answers)

    def _rarest_job_due_ns(self) -> int:
        """Return the time by which the program's rarest job must have run again after the fault.

        The setting ``learn`` gives that job's interval, and the result is 0 without it. A job that shares its process
        and tables with other work cannot be observed separately, so the run must last until this time.
        """
        if not (self._activity and self._settings.learn):
            return 0
        return self._activity.fault_ns + int(self._settings.learn * NS_PER_S)

    def _last_work_ns(self, ops: Ops) -> int:
        if ops.f_is(ENDED).sum() > len(self._settings.processes):
            return now_ns()
        worked_ns = reported_ns(ops, self._config)
        if not attempts(ops, self._config).any():
            worked_ns = max([worked_ns, *(times[-1] for times in self._work_ns())])
            if self._control and self._control.has_finished:
                worked_ns = now_ns()
        parts = self._activity.last_seen() if self._activity and self._awaits_parts else []
        return min([worked_ns, *(last_ns for last_ns, _ in parts)])

    def slack_ns(self, wanted_ns: int) -> int:
        """Return how long past the downtime limit to wait for activities that have not recurred since ``wanted_ns``."""
        parts = self._activity.last_seen() if self._activity else []
        slack_ns = min((slack_ns for last_ns, slack_ns in parts if last_ns < wanted_ns), default=0)
        if self._activity and now_ns() < (due_ns := self._rarest_job_due_ns() + _CONFIRM_NS):
            # Also wait for the program's rarest job. Its interval (the setting ``learn``) may be longer than the
            # downtime limit.
            return max(slack_ns, due_ns - self._activity.fault_ns)
        return slack_ns

    async def compare(self, fault_ns: int, due_ns: int, *, has_resumed: bool) -> None:
        if self._control:
            await self._control.observe(fault_ns, due_ns, has_resumed=has_resumed)
        self._rehearsal.follow_worker(fault_ns)  # if a sidecar has exited, the program is not to blame

    async def drain(self) -> None:
        """If there are SQL checks, stop the load and let the program's workers catch up.

        The requests stop first, because the main process may have workers of its own. That process stops next, because
        it may make load of its own.
        """
        settings = self._settings
        if not (settings.queries and (primary := (await self._cluster.view()).primary)):
            return
        if settings.http:
            self._drain_file.touch()
            self._are_requests_drained = await self._drained(primary, _OWN_WORKERS_S)
        if settings.processes:
            self._drain_file.write_text("stop the main process")
            self._is_drained = self._are_requests_drained = await self._drained(primary, _OTHER_WORKERS_S)

    async def _drained(self, primary: str, timeout_s: float) -> bool:
        async def outstanding() -> tuple[int, str]:
            ops = self._recent_ops()
            return await self._id_check.outstanding(primary, self._acked_ids(ops), self._requests(ops))

        activity = self._activity
        return await sql_checks.wait_until_drained(
            self._cluster,
            primary,
            self._settings,
            outstanding,
            pause_ns=max((slack for _, slack in activity.last_seen()), default=0) if activity else 0,
            timeout_s=timeout_s,
            cpu_wait_s=lambda: sum(activity.cpu_waits()) if activity else 0.0,
        )

    def _work_ns(self) -> list[list[int]]:
        return [times for times in list(self._watch.work_ns.values()) if times] if self._watch else []

    def _recent_ops(self) -> Ops:
        own = re.compile(rf"{self._config.name}(-\d+)?")
        return read_recent(
            (path for path in recordings(Path(self._config.ops_folder)) if own.fullmatch(path.name)), 0
        )

    def _output(self) -> Iterator[str]:
        if self._log.exists():
            with self._log.open(errors="replace", encoding="utf-8") as file:
                while lines := file.readlines(1 << 20):
                    yield "".join(lines)

    async def stop(self) -> None:
        """Stop the sidecars and the watching of the servers, and store the program's output."""
        self._application_file.unlink(missing_ok=True)
        await self._preparation.stop()
        if self._activity and self._printed:
            await self._activity.stop()
            await self._printed.stop()
        if self._watch:
            await self._watch.stop()
            self._name.stop()
        await self._output_times.stop()
        await asyncio.to_thread(self._store_output)

    def _store_output(self) -> None:
        path = self._folder / OUTPUT_FILE
        write_private(path, "", append=True)
        for text in self._output():
            write_private(path, redacted_log(text, self._secrets), append=True)
        self._output_times.store(self._folder, self._secrets)
        self._rehearsal.store_sidecars_output()

    def close(self) -> None:
        """Delete the copies of the WAL."""
        if self._watch:
            self._watch.close()

    async def completed(self, history: History) -> History:
        """Return the history with the program's commits, and with the results of the drill's own queries."""
        watch, settings = self._watch, self._settings
        measured = await watch.measure(history) if watch else Measured([], 0, [])
        record = ProgramRecord(
            self._config.workload,
            is_measured=watch is not None,
            reports_in_batches=not settings.argv,
            has_connected=watch is None or watch.sampler.has_seen_session,
            unchecked=tuple(self._unchecked(history.ops)),
            connection=self._connection(),
            assistance=environment.assistance(self._settings, self._variables),
            last_lines=tuple(self._rehearsal.last_lines()),
            steady_state=self._activity.recorded(first_fault_ns(history)) if self._activity else None,
            requests=http_settings.labels(settings.http),
            redirecting=tuple(
                key
                for key, survey in sorted(self._rehearsal.surveys.items())
                if http_start.is_unstated_redirect(settings.http[key], survey)
            ),
            request_changes=self._request_changes(),
        )
        if self._activity and self._printed and history.faults:
            history, record = self._printed.completed(history, record, self._activity.since_ns)
        if history.final is not None:
            cluster, node = self._cluster, history.final.primary
            invariants = [
                await sql_checks.check_invariant(cluster, node, *invariant)
                for invariant in settings.invariants.items()
            ]
            record = replace(record, invariants=tuple(invariants))
        record = await self._with_ids(record, history, measured)
        return await asyncio.to_thread(with_commits, history, self._config, record, measured)

    async def _with_ids(self, record: ProgramRecord, history: History, measured: Measured) -> ProgramRecord:
        """Add the comparison of the acknowledged IDs and the successful requests with the stored IDs."""
        own_ids, ids, rows = self._acked_ids(history.ops), None, None
        if self._settings.stored_ids and history.final is not None:
            commits = measured.transactions if self._watch else None
            unlogged = self._watch.tables.unlogged if self._watch else ()
            ids, rows = await self._id_check.read(history.final.primary, own_ids, commits, unlogged)
        fault_ns = first_fault_ns(history) if history.faults else NEVER
        responses = self._requests(history.ops).compare(rows, fault_ns)
        if ids is not None:
            ids = responses.added_to(ids, set(own_ids))
            is_stopped_early = not self._is_drained or (responses.missing and not self._are_requests_drained)
            if ids.missing and is_stopped_early:
                ids = IdComparison(error=f"your workers were still storing {ids.missing:,} missing IDs")
        unchecked = responses.unchecked
        if self._settings.has_load_script and not own_ids:
            unchecked = [not_compared("the load script", "Outlast does not see them")]
        return replace(record, ids=ids, unchecked=(*record.unchecked, *unchecked))

    def _requests(self, ops: Ops) -> NumberedRequests:
        must_write = {request.key for request in self._settings.writing_requests}
        queued = [
            key
            for key, survey in self._rehearsal.surveys.items()
            if survey.status == HTTPStatus.ACCEPTED or key not in must_write
        ]
        return NumberedRequests(ops, self._config.workload, self._settings, queued)

    def _acked_ids(self, ops: Ops) -> Sequence[str]:
        if pattern := self._settings.acked_ids:
            ids = [found for text in self._output() for found in re.findall(pattern, text, re.MULTILINE)]
        else:
            ids = ops.value[own_attempts(ops, self._config) & ops.outcome_is(Outcome.OK)].tolist()
        return list(dict.fromkeys(map(str, ids)))

    def _unchecked(self, ops: Ops) -> Iterator[str]:
        if self._settings.restart and ops.f_is(STARTED).sum() > 1 + len(self._settings.processes):
            yield "whether your own supervisor restarts the processes that exited, as Outlast did at once"
        if self._watch is None:
            yield (
                "the program's writes that stored_ids does not return"
                if self._settings.stored_ids
                else "the program's writes"
            )
            return
        for key, label in enumerate(http_settings.labels(self._settings.http)):
            if (survey := self._rehearsal.surveys.get(key)) and survey.queries is False:
                yield f"whether {label} depends on the database, because it made no queries"
        if self._activity and self._activity.error:
            yield f"whether the program's connections recovered ({self._activity.error})"
        for kind, names in (
            ("unlogged", self._watch.tables.unlogged),
            ("foreign", self._watch.tables.foreign),
        ):
            if names:
                yield f"the program's writes to the {kind} table{'s' * (len(names) > 1)} {joined(sorted(names))}"

    def _connection(self) -> str:
        """Return a description, for the report, of what Outlast added to the program's own connection handling."""
        timeouts = re.findall(
            r"\b(?:connect_timeout|tcp_user_timeout|keepalives_\w+)=[1-9]\d*", self._config.dsn
        )
        parts = [f"Outlast set {joined(timeouts)}" if timeouts else "Outlast set no timeouts"]
        parts.append(environment.target_note(self._settings, self._variables))
        has_name = self._variables["OUTLAST_HOST"] == environment.PRIMARY_NAME
        if has_name and (endpoint := endpoint_of(self._cluster.spec)):
            parts.append(endpoint.description)
        elif has_name and self._settings.argv:
            parts.append("a driver that takes only one host gets a name that follows the primary at once")
        return "; ".join(parts)
