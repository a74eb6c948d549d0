"""Runs the items of the release check, keeps every result, and prints the summary."""

from __future__ import annotations

import argparse
import asyncio
import hashlib
import json
import os
import shlex
import signal
import subprocess
import tempfile
import time
from collections import Counter
from collections.abc import Sequence
from dataclasses import asdict, dataclass
from fnmatch import fnmatchcase
from pathlib import Path
from xml.etree.ElementTree import ParseError

from tools.release_check import judge, plan
from tools.release_check.plan import ROOT, Item

import outlast
from outlast._internal.experiments.suites.applicability import NOTHING_TO_RUN

HELP = """Run every shipped drill and suite, an assessment of each manager, and the manual, in real labs.
Run it again to resume: it keeps each pass and failure until src/ changes. An item that is invalid beside other labs
runs once more, alone, and the summary lists both runs. Exits with 0 only if every selected item has passed, apart
from the tests that need Citus: where that is missing, the summary lists them as skipped."""
EXIT_CODES = {"pass": 0, "fail": 1, "invalid": 2, "unknown": 2}
STOP_TIMEOUT_S = 60


@dataclass(frozen=True)
class Result:
    """One run of an item. ``code`` is the fingerprint of what it tested."""

    item: str
    code: str
    status: judge.Status
    detail: str
    duration_s: float
    logs: str

    def __str__(self) -> str:
        detail = " ".join(self.detail.split())[:500]
        logs = "" if self.status == "passed" else f"\n{'':9}logs: {self.logs}"
        return f"{self.status:8} {self.item} ({self.duration_s:.0f} s) {detail}".rstrip() + logs


def fingerprint(*paths: str) -> str:
    """Return a hash of the files under these paths, committed or not."""
    arguments = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard", *paths]
    names = subprocess.check_output(arguments, cwd=ROOT, text=True, timeout=60).split("\0")
    digest = hashlib.sha256()
    for name in sorted(set(names)):
        if (ROOT / name).is_file():
            digest.update(name.encode() + hashlib.sha256((ROOT / name).read_bytes()).digest())
    return digest.hexdigest()[:10]


def fingerprints() -> dict[str, str]:
    """Return the fingerprint for each kind of item. A guide's result also depends on the pages and their tests."""
    source = fingerprint("src", "pyproject.toml", "tools/release_check/judge.py")
    manual = fingerprint(
        "README.md", "docs/*.md", ":!docs/reference", ":!docs/contributing", "examples", "tests/*manual.py"
    )
    return {"suite": source, "drill": source, "assess": source, "guide": f"{source}+{manual}"}


class Results:
    """All results so far, in a file that is only appended to."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.code = fingerprints()
        self._file = directory / "results.jsonl"
        lines = self._file.read_text().splitlines() if self._file.exists() else []
        self.all = [Result(**json.loads(line)) for line in lines]

    def add(self, result: Result) -> None:
        """Store a result and print it."""
        self.all.append(result)
        with self._file.open("a") as file:
            file.write(json.dumps(asdict(result)) + "\n")
        print(result, flush=True)

    def of(self, item: Item) -> list[Result]:
        """Return an item's results on the current code, oldest first."""
        return [one for one in self.all if (one.item, one.code) == (item.name, self.code[item.kind])]

    def status(self, item: Item) -> str:
        """Return the status of an item's last run on the current code."""
        runs = self.of(item)
        return runs[-1].status if runs else "not run"


async def execute(arguments: Sequence[str], logs: Path, timeout_s: float) -> int:
    """Run a command and return its exit code. After a timeout or Ctrl-C, it gets time to remove its labs."""
    (logs / "command").write_text(shlex.join(arguments) + "\n")
    environment = {**os.environ, "OUTLAST_STATE": str(logs / "state")}
    with (logs / "stdout").open("w") as out, (logs / "stderr").open("w") as err:
        process = await asyncio.create_subprocess_exec(
            *arguments,
            cwd=ROOT,
            env=environment,
            stdin=subprocess.DEVNULL,
            stdout=out,
            stderr=err,
            process_group=0,
        )
    try:
        return await asyncio.wait_for(process.wait(), timeout_s)
    finally:
        if process.returncode is None:
            os.killpg(process.pid, signal.SIGINT)
            try:
                await asyncio.wait_for(process.wait(), STOP_TIMEOUT_S)
            except TimeoutError:
                os.killpg(process.pid, signal.SIGKILL)


def outcome(item: Item, logs: Path, exit_code: int) -> judge.Outcome:
    """Judge an item by what its command left in the log directory."""
    if any(logs.glob("state/labs/*/")):
        return "failed", "the command left a lab behind"
    try:
        if item.kind == "guide":
            return judge.judge_pytest((logs / "junit.xml").read_text(), exit_code)
        report = json.loads((logs / "stdout").read_text())
        if item.kind == "suite" and NOTHING_TO_RUN in report.get("error", {}).get("message", ""):
            return "skipped", report["error"]["message"]
        if exit_code != EXIT_CODES[report["verdict"]]:
            return "failed", f"exit code {exit_code} with the verdict {report['verdict']}"
        if item.target == plan.ALERTS_DRILL:
            return judge.judge_alerts(report)
        if item.kind == "assess":
            return judge.judge_assessment(report)
        if item.kind == "suite":
            tests = {test["drill"]: test for test in report["drills"]}
            report = tests.get("labs") or tests[item.test]  # "labs" reports a removal that failed
        return judge.judge_test(report, judge.declaration(item.drill) if item.drill else None)
    except (OSError, ValueError, KeyError, ParseError) as error:
        stderr = (logs / "stderr").read_text()[-300:]
        return "failed", f"exit code {exit_code} and no usable report ({error!r}): {stderr}"


async def run_batch(batch: Sequence[Item], results: Results) -> None:
    """Run one command and store its items' results. They share its time equally."""
    kind, target, *_ = batch[0].name.split("/")
    logs = Path(tempfile.mkdtemp(prefix=f"{kind}-{target}-", dir=results.directory))
    logs.chmod(0o755)  # a lab's servers do not run as root
    timeout_s = 1800 + 3 * sum(item.estimate_s for item in batch)
    code, started = fingerprints()[kind], time.monotonic()
    print(f"{'start':8} {kind}/{target} {' '.join(item.test for item in batch)}", flush=True)
    try:
        exit_code = await execute(plan.command(batch, logs / "junit.xml"), logs, timeout_s)
        outcomes = [outcome(item, logs, exit_code) for item in batch]
    except TimeoutError:
        outcomes = [("failed", f"the command did not end within {timeout_s:.0f} s")] * len(batch)
    duration_s = round((time.monotonic() - started) / len(batch), 1)
    if code != fingerprints()[kind]:
        code = "changed during the run"
    for item, (status, detail) in zip(batch, outcomes, strict=True):
        results.add(Result(item.name, code, status, detail, duration_s, str(logs)))


async def run_items(items: Sequence[Item], results: Results, jobs: int) -> None:
    """Run the items that can share the machine, and then the others one at a time."""
    shared = [item for item in items if not item.alone and jobs > 1]
    waiting = iter(plan.batches(shared))

    async def work() -> None:
        for batch in waiting:
            await run_batch(batch, results)

    async with asyncio.TaskGroup() as workers:
        for _ in range(jobs):
            workers.create_task(work())
    alone = [item for item in items if item not in shared or results.status(item) == "invalid"]
    for batch in plan.batches(alone):
        await run_batch(batch, results)


def print_summary(items: Sequence[Item], results: Results) -> None:
    """Print every run that did not pass and everything that did not run, then the counts and times."""
    print(f"\n== Results for src/ {results.code['suite']}")
    latest = {result.item: result for result in results.all}
    for item in items:
        runs = results.of(item)
        if any(run.status != "passed" for run in runs):
            print(*runs, sep="\n  then ")
        elif not runs:
            old = latest.get(item.name)
            print(f"not run  {item.name}" + (f" ({old.status} on other code: {old.code})" if old else ""))
    for suite, reason in plan.ELSEWHERE.items():
        print(f"left out suite/{suite}: {reason}")
    print(f"left out the growth limits, which take 3 h to judge; run outlast suite {plan.GROWTH_SUITE}")
    for target in sorted(plan.OPTIONS.keys() & {item.target for item in items}):
        print(f"options  {target}: {shlex.join(plan.OPTIONS[target])}")
    suites = {item.target for item in items if item.kind == "suite"}
    groups = {
        f"tests of {len(suites)} suites": [item for item in items if item.kind == "suite"],
        "drills, in a suite or alone": [item for item in items if item.drill or item.kind == "drill"],
        "assessments": [item for item in items if item.kind == "assess"],
        "guides": [item for item in items if item.kind == "guide"],
        "items in all": items,
    }
    for title, group in groups.items():
        if group:
            counts = ", ".join(f"{n} {status}" for status, n in Counter(map(results.status, group)).items())
            repeated = sum(len(results.of(item)) > 1 for item in group)
            minutes = sum(run.duration_s for item in group for run in results.of(item)) / 60
            print(f"== {len(group)} {title}: {counts}; {repeated} repeated; {minutes:.1f} min of commands")


def matches(item: Item, pattern: str) -> bool:
    """Return whether a pattern matches one or more whole parts of an item's name."""
    return fnmatchcase(f"/{item.name}/", f"*/{pattern}/*")


def main(arguments: Sequence[str] | None = None) -> int:
    """Run the command line and return its exit code."""
    parser = argparse.ArgumentParser(prog="python -m tools.release_check", description=HELP)
    parser.add_argument(
        "patterns", nargs="*", metavar="ITEM", help="such as guide, suite/tls, disk-full or 'raft-*'"
    )
    parser.add_argument("--jobs", type=int, default=4, help="commands at once (default: 4)")
    parser.add_argument(
        "--retry-failed", action="store_true", help="the summary still lists the earlier failure"
    )
    parser.add_argument("--status", action="store_true", help="print the summary and run nothing")
    parser.add_argument("--results", type=Path, default=ROOT / "build/release-check", metavar="DIR")
    options = parser.parse_args(arguments)
    if options.jobs < 1:
        parser.error("--jobs must be at least 1")
    if not Path(outlast.__file__).resolve().is_relative_to(ROOT.resolve() / "src"):
        parser.error(f"this Python runs {outlast.__file__}; use the .venv of this checkout")
    known = plan.product_items() + plan.guide_items()
    for pattern in options.patterns:
        if not any(matches(item, pattern) for item in known):
            parser.error(f"no item matches {pattern!r}; --status lists those that have not passed")
    items = [item for item in known if any(matches(item, pattern) for pattern in options.patterns or ["*"])]

    results, started = Results(options.results.resolve()), time.monotonic()
    final = ("passed",) if options.retry_failed else ("passed", "failed")
    pending = [item for item in items if results.status(item) not in final]
    estimate_s = sum(item.estimate_s / (1 if item.alone else options.jobs) for item in pending)
    print(f"{len(pending)} of {len(items)} items to run, in roughly {estimate_s / 60:.0f} min", flush=True)
    if not options.status:
        options.results.mkdir(parents=True, exist_ok=True)
        try:
            asyncio.run(run_items(pending, results, options.jobs))
        except KeyboardInterrupt:
            print("Interrupted. Run the same command to resume.")
    results.code = fingerprints()
    print_summary(items, results)
    excused = [item for item in items if item.name in plan.MAY_SKIP and results.status(item) == "skipped"]
    passed = {results.status(item) for item in items if item not in excused} == {"passed"}
    verdict = "passed" if passed else "NOT passed"
    if excused:
        verdict += f"; {len(excused)} of its tests could not run here"
    scope = "The release check" if items == known else f"This selection ({len(items)} of {len(known)} items)"
    minutes = (time.monotonic() - started) / 60
    print(f"== {scope} has {verdict}. This run took {minutes:.1f} min.")
    return 0 if passed else 1
