"""Follows the stages of a program's start, lists them in the run's directory, and ends the run if one fails."""

from __future__ import annotations

from pathlib import Path
from typing import Final

from outlast._internal.base.private_files import write_private
from outlast._internal.base.secrets import redacted_log
from outlast._internal.drill.run.node_logs import end_of
from outlast._internal.drill.workloads.base import LoadContext
from outlast._internal.drill.workloads.programs import ProgramNotStartedError
from outlast._internal.lab.clusters.service_registry import log_files
from outlast._internal.lab.interfaces.safety import ConfinesLoad
from outlast._internal.postgres.application import sidecars, start_errors
from outlast._internal.postgres.application.growing_files import GrowingFiles
from outlast._internal.postgres.application.server_errors import last_error
from outlast._internal.postgres.application.worker_reports import REPORTS_SUFFIX, UrlSurvey, WorkerReport
from outlast._internal.results.history.op import NEVER
from outlast._internal.results.history.programs import OUTPUT_FILE
from outlast._internal.results.history.rehearsal import RehearsalStage, StageName, append_stage

_SIDECARS_FILE: Final = "sidecars.log"


class ProgramRehearsal:
    """The stages of one run.

    Args:
        name: The name of the program's worker.
        secrets: What to redact. Those of the login are added to this list.

    Attributes:
        surveys: What is known about each URL, by its index.
        passed: The stages so far.
    """

    def __init__(self, context: LoadContext, name: str, secrets: list[str]) -> None:
        self._cluster, host, _, self._folder = context
        self._host_folder = host.folder
        self._log = host.folder / f"log/{name}.log"
        self._reports = host.folder / f"{name}{REPORTS_SUFFIX}"
        self._secrets = secrets
        self._files = GrowingFiles()
        self._server_errors: dict[str, str] = {}
        self._output_bytes = 0
        self._start_up_bytes = 0
        """The size of the output when the program began to listen. What it printed before is no later stage's error."""
        self.surveys: dict[int, UrlSurvey] = {}
        self.passed: list[StageName] = []

    def begin(self) -> None:
        self._reports.unlink(missing_ok=True)
        self.forget_server_errors()

    def forget_server_errors(self) -> None:
        self._read_logs()
        self._server_errors.clear()

    def note(self, name: StageName, text: str) -> None:
        """Record that a stage has passed."""
        self.passed.append(name)
        append_stage(self._folder, RehearsalStage(name, redacted_log(text, self._secrets)))

    def show_wait(self, text: str) -> None:
        """Record what the program's start is waiting for."""
        append_stage(self._folder, RehearsalStage(StageName.PROGRAM, redacted_log(text, self._secrets)))

    def follow_worker(self, fault_ns: int = NEVER) -> None:
        """Take in what the worker has reported. Raises ProgramNotStartedError if that is a failure.

        Args:
            fault_ns: When the first fault began. A main command that finishes after that may leave helpers running.
        """
        for document in self._files.new_records(self._reports):
            report = WorkerReport.from_document(document)
            self._secrets += report.secrets
            if report.finished_ns > fault_ns:
                continue
            if report.has_failed:
                raise self.failure(report.stage, report.text)
            if report.survey:
                self.surveys[report.survey.key] = report.survey
                continue
            self.note(report.stage, report.text)
            if report.stage is StageName.PROGRAM:
                self._server_errors.clear()
                self._start_up_bytes = self._output_bytes
        if StageName.PROGRAM not in self.passed:
            self._read_logs()

    def failure(self, name: StageName, what: str, *advice: str) -> ProgramNotStartedError:
        """Record that a stage has failed, and return the error that ends the run."""
        is_sidecars = name is StageName.SIDECARS
        skipped_bytes = 0 if name is StageName.PROGRAM else self._start_up_bytes
        output = self.sidecars_output() if is_sidecars else self._end_of(self._log, skipped_bytes)
        lines = start_errors.excerpt(output)
        self._read_logs()
        server_errors = self._server_errors
        hints = start_errors.hints("\n".join([*server_errors.values(), *lines]), self._cluster.spec)
        stored = self._folder / (_SIDECARS_FILE if is_sidecars else OUTPUT_FILE)
        what = redacted_log(what, self._secrets)
        text = start_errors.explanation(what, [*hints, *advice], server_errors, lines, stored)
        append_stage(self._folder, RehearsalStage(name, text, has_failed=True))
        return ProgramNotStartedError(text)

    def last_lines(self) -> list[str]:
        return start_errors.excerpt(self._end_of(self._log))

    def sidecars_output(self) -> str:
        """Return the end of each sidecar's output. The one that wrote last comes last."""
        logs = self._host_folder.glob(sidecars.LOG.format("*"))
        return "".join(map(self._end_of, sorted(logs, key=lambda log: log.stat().st_mtime_ns)))

    def store_sidecars_output(self) -> None:
        if output := self.sidecars_output():
            write_private(self._folder / _SIDECARS_FILE, output)

    def _end_of(self, log: Path, skipped_bytes: int = 0) -> str:
        if not log.exists():
            return ""
        end = end_of(log)
        wanted_bytes = log.stat().st_size - skipped_bytes
        return redacted_log(end[max(0, len(end) - wanted_bytes) :].decode(errors="replace"), self._secrets)

    def _read_logs(self) -> None:
        """Note the size of the output, and each server's last error. An attached cluster's may be anybody's."""
        self._output_bytes = self._log.stat().st_size if self._log.exists() else 0
        for node in () if isinstance(self._cluster, ConfinesLoad) else self._cluster.spec.nodes:
            log = "\n".join(map(self._files.new_text, log_files(self._cluster, node.name).values()))
            if error := last_error(log):
                self._server_errors[node.name] = redacted_log(error, self._secrets)
