"""``outlast check``: checks a history from Outlast or another tool, without a cluster."""

from __future__ import annotations

import contextlib
import json
import sys
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

import click

from outlast._internal.base.clock import deadline_ns
from outlast._internal.base.documents import JSON
from outlast._internal.base.errors import ConfigError, OutlastError
from outlast._internal.base.former_name import FORMER_NAME
from outlast._internal.base.units import parse_duration_s, parse_size_bytes
from outlast._internal.frontends.cli.console import ERR
from outlast._internal.frontends.cli.conventions import takes_precedence
from outlast._internal.frontends.cli.options import OutputFile, json_option
from outlast._internal.frontends.cli.output import EXIT_CODES, print_json, say, warn
from outlast._internal.frontends.cli.report_files import check_overwrites
from outlast._internal.results.checkers.base import Verdict
from outlast._internal.results.checkers.judge import CONSISTENCIES, DEFAULT_TIMEOUT_S
from outlast._internal.results.checkers.lab_differences import DIFFERENCES_CHECK
from outlast._internal.results.checkers.models import STRICT, model_names
from outlast._internal.results.checkers.offline import check as check_history
from outlast._internal.results.history.formats import guess_format
from outlast._internal.results.history.formats.definition import format_names
from outlast._internal.results.history.formats.limits import DEFAULT_MAX_BYTES
from outlast._internal.results.report.findings import CheckResult
from outlast._internal.results.report.literal import literal_text

_SHOWN: Final = (
    *("name", "verdict", "anomalies", "elapsed_s", "summary", "value", "limit", "evidence"),
    *("consistency", "explained", "cause", "judged"),
)
"""The fields of each finding that ``check --json`` prints."""
_ELLE_NAMES: Final = {"edn": "jepsen-edn", "set-full": "set"}
"""Maps elle-cli's names of formats and models to Outlast's."""
_ELLE_INVARIANTS: Final = ("set", "counter")
"""The models for which elle-cli checks only invariants, and not linearizability.

To match elle-cli, ``--elle-cli`` checks these models at the level ``serializable`` by default.
"""
_ELLE_WORDS: Final = {Verdict.PASS: "true", Verdict.FAIL: "false"}
_ELLE_FAILED, _ELLE_BROKEN = 1, 255


class _Listed(click.Option):
    """An option whose help lists what plugins offer. The help text is therefore built only when it is shown."""

    def __init__(self, *names: Any, text: Callable[[], str], **settings: Any) -> None:
        self._text = text
        super().__init__(*names, **settings)

    help = property(lambda self: self._text(), lambda *_: None)


max_size_option: Final = click.option(
    "--max-size",
    metavar="SIZE",
    help=f"Maximum uncompressed size of a history file. Defaults to {DEFAULT_MAX_BYTES >> 30}GiB.",
)


def size_limit(max_size: str | None, run: Path | None = None) -> int:
    """Return the ``--max-size`` limit in bytes. Raises ConfigError if it is invalid, or given for a stored run."""
    if max_size is None:
        return DEFAULT_MAX_BYTES
    if run is not None:
        raise ConfigError(
            "applies only to history files; stored runs have no size limit",
            key="--max-size",
            hint="remove this option",
        )
    try:
        return parse_size_bytes(max_size)
    except ValueError as error:
        raise ConfigError(str(error), key="--max-size") from None


@dataclass(frozen=True, slots=True)
class _JudgeOptions:
    """The unparsed options of ``check``, with elle-cli's names translated. An option that was not given is None."""

    format_: str | None
    model: str | None
    consistency: str | None
    initial: str | None
    deadline: str | None
    max_size: str | None

    def __post_init__(self) -> None:
        object.__setattr__(self, "format_", _ELLE_NAMES.get(self.format_ or "", self.format_))
        object.__setattr__(self, "model", _ELLE_NAMES.get(self.model or "", self.model))

    @property
    def deadline_s(self) -> float:
        """The time limit for reading and checking, in seconds. Raises ConfigError for an invalid duration."""
        try:
            return DEFAULT_TIMEOUT_S if self.deadline is None else parse_duration_s(self.deadline)
        except ValueError as error:
            raise ConfigError(str(error), key="--deadline") from None

    @property
    def initial_value(self) -> JSON:
        """The parsed value of ``--initial``. Raises ConfigError if it is not valid JSON."""
        try:
            value: JSON = None if self.initial is None else json.loads(self.initial)
        except ValueError:
            raise ConfigError(
                f"{self.initial} is not valid JSON", key="--initial", hint="put strings in double quotes"
            ) from None
        return value


@click.command()
@click.argument("sources", metavar="STORE|FILE…", nargs=-1, required=True)
@click.option(
    "--format",
    "-f",
    "format_",
    metavar="F",
    cls=_Listed,
    text=lambda: f"Input format: {', '.join(format_names())}. Detected automatically by default.",
)
@click.option(
    "--model",
    "-m",
    metavar="M",
    cls=_Listed,
    text=lambda: f"Model to check against: {', '.join(model_names())}.",
)
@click.option(
    "--consistency",
    "--consistency-models",
    "-c",
    metavar="C",
    help=f"Consistency level for transactions: {', '.join(CONSISTENCIES)}. Defaults to the first.",
)
@click.option(
    "--initial",
    metavar="V",
    cls=_Listed,
    text=lambda: f"Initial value as JSON, for these models: {', '.join(model_names(with_initial=True))}.",
)
@click.option("--deadline", metavar="T", help="Total time limit for reading and checking. Defaults to 600s.")
@max_size_option
@click.option(
    "--html", "html_file", type=OutputFile(), metavar="FILE", help="Write the findings as an HTML page."
)
@click.option(
    "--elle-cli",
    "as_elle",
    is_flag=True,
    help="Print results like elle-cli: one line per file, FILE<TAB>true|false|unknown. Exit with 1 if any is false, "
    "and with 255 on error.",
)
@json_option
def check(
    sources: tuple[str, ...],
    html_file: str | None,
    *,
    as_elle: bool,
    as_json: bool,
    **asked: str | None,
) -> int:
    """Check a recorded history without starting a cluster.

    A stored run is checked against the limits of its drill; use 'last' for the latest run. Any other history file is
    checked against a consistency model.
    """
    if asked["format_"] == FORMER_NAME:
        warn("--format holdfast is deprecated: use --format outlast")
        asked["format_"] = "outlast"
    asked_for = _JudgeOptions(**asked)
    if as_elle and as_json:
        as_elle = takes_precedence("as_elle", "as_json", "--elle-cli cannot be combined with --json")
    if as_elle and html_file is not None:
        as_elle = takes_precedence("as_elle", "html_file", "--elle-cli cannot be combined with --html")
    if as_elle:
        return _answer_as_elle(sources, asked_for)
    if len(sources) > 1:
        raise ConfigError(
            f"expected one history, got {len(sources)}",
            hint="check them one at a time, or use --elle-cli to print one line per file",
        )
    (source,) = sources
    ours = stored(source, asked_for.format_)
    check_overwrites(sources if ours is None else (), html_file)
    max_bytes = size_limit(asked_for.max_size, ours)
    if ours is not None and asked_for.model is asked_for.consistency is asked_for.initial is None:
        return _check_run(ours, asked_for, html_file, as_json)
    checked = check_history(
        Path(source) if ours is None else ours,
        asked_for.format_ if ours is None else "outlast",
        asked_for.model,
        asked_for.consistency or STRICT,
        asked_for.deadline_s,
        initial=asked_for.initial_value,
        max_bytes=max_bytes,
    )
    if checked.guessed and not as_json and ours is None:
        ERR.print(
            literal_text(
                f"read as {checked.format}, checked against the {checked.model} model (override with --format and "
                "--model)"
            )
        )
    if html_file is not None:
        from outlast._internal.results.report.html import write_history_page

        Path(html_file).parent.mkdir(parents=True, exist_ok=True)
        write_history_page(Path(html_file), Path(source).name, checked)
        ERR.print(literal_text(f"written: {html_file}"))
    results = [CheckResult.of(finding) for finding in checked.checks]
    how: dict[str, JSON] = {"format": checked.format, "model": checked.model, "guessed": checked.guessed}
    return _print_checks(source, checked.verdict, results, how if as_json else None)


def stored(source: str, format_: str | None) -> Path | None:
    """Return the directory of a stored run, or None if the source is a history file or another tool's directory."""
    if format_ != "outlast":
        if format_ is not None or Path(source).is_file():
            return None
        with contextlib.suppress(OSError):
            if Path(source).is_dir() and guess_format(Path(source)) != "outlast":
                return None
    # Imported here, because checking a history file does not need the report modules.
    from outlast._internal.frontends.cli.results.stored_runs import find_store

    return find_store(source)


def _answer_as_elle(sources: Sequence[str], asked: _JudgeOptions) -> int:
    level = asked.consistency or ("serializable" if asked.model in _ELLE_INVARIANTS else STRICT)
    verdicts = []
    try:
        for source in sources:
            checked = check_history(
                Path(source),
                asked.format_,
                asked.model,
                level,
                asked.deadline_s,
                initial=asked.initial_value,
                max_bytes=size_limit(asked.max_size),
            )
            verdicts.append(checked.verdict)
            sys.stdout.write(f"{source}\t{_ELLE_WORDS.get(checked.verdict, 'unknown')}\n")
    except OutlastError as error:
        ERR.print(literal_text(f"error: {error.message}"))
        return _ELLE_BROKEN
    return _ELLE_FAILED if Verdict.FAIL in verdicts else 0


def _check_run(folder: Path, asked: _JudgeOptions, html_file: str | None, as_json: bool) -> int:
    # Imported here, because these take half a second to import and checking a file needs none of them.
    from outlast._internal.base.config import stored_drill
    from outlast._internal.drill.run.conclude import judge_again
    from outlast._internal.results.history.store import load_run, save_document

    deadline = None if asked.deadline is None else deadline_ns(asked.deadline_s)
    history, document = load_run(folder)
    # A run of a suite's Python check has no drill and cannot be checked again, so it keeps its stored result.
    again = document
    if document.drill:
        drill = stored_drill(document.drill, str(folder / "run.json"), offline=True)
        again = judge_again(history, document, drill, deadline, warn)
        if deadline is not None and any(finding["verdict"] == Verdict.UNKNOWN for finding in again.findings):
            warn("some checks were inconclusive, so the stored verdict was not updated")
        elif again is not document:
            save_document(folder, again)
    if html_file is not None:
        from outlast._internal.results.report.html import write_page

        write_page(Path(html_file), [((history, again), folder)])
        ERR.print(literal_text(f"written: {html_file}"))
    results = [CheckResult.from_document(finding) for finding in again.findings]
    return _print_checks(folder.name, Verdict(again.verdict), results, {} if as_json else None)


def _print_checks(
    name: str, verdict: Verdict, results: Sequence[CheckResult], how: dict[str, JSON] | None
) -> int:
    """Print the results of checks, and return the exit code.

    Args:
        how: Additional fields for the JSON output, or None to print text.
    """
    if how is not None:
        documents = [result.to_document() for result in results]
        checks: list[JSON] = [{key: document[key] for key in _SHOWN} for document in documents]
        print_json({"verdict": verdict, "checks": checks, **how})
        return EXIT_CODES[verdict]
    say(f"{verdict}: {name}")
    for result in results:
        say(f"  {result.label}  {result.name}: {result.summary}")
        for anomaly, meaning in result.explained.items():
            say(f"        {anomaly}: {meaning}")
        if result.name == DIFFERENCES_CHECK:
            for piece in result.evidence:
                say(f"        {piece.message}")
        for line in result.cause_lines:
            say(f"        {line}")
    return EXIT_CODES[verdict]


COMMANDS: Final = (check,)
