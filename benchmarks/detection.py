"""``bench detection``: how many mistakes an assessment catches and repairs, and how many harmless changes it fails."""

from __future__ import annotations

import json
import sys
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from itertools import chain
from pathlib import Path
from statistics import multimode
from textwrap import indent
from typing import Final

from benchmarks.case import Case
from benchmarks.detection_cases import CorpusCase, DetectionCorpus
from benchmarks.detection_diagnosis import DiagnosisScore, TrueLines
from benchmarks.detection_runs import DetectionRun, FirstFindingSearch, run_harm_drill
from benchmarks.detection_store import DetectionStore
from outlast._internal.frontends.cli.output import run_async

CORPUS: Final = Path(__file__).with_name("detection_corpus")


@dataclass(frozen=True, slots=True)
class MistakeScore:
    """Whether a mistake was caught, and whether a host at fault was named."""

    is_caught: bool
    has_right_host: bool


def cases(
    progress: Callable[[str], None],
    corpus: Path | None = None,
    patterns: Sequence[str] = (),
    *,
    harm: bool = False,
    resume: bool = False,
) -> list[Case]:
    """Return a row for each run, and then the shares. A faulty corpus raises ConfigError before any lab starts."""
    selected = DetectionCorpus(corpus or CORPUS, patterns)
    store = DetectionStore(selected, resume=resume)
    return list(_harm_drills(selected, store) if harm else _assessments(selected, store, progress))


def _assessments(
    corpus: DetectionCorpus, store: DetectionStore, progress: Callable[[str], None]
) -> Iterator[Case]:
    groups = [(corpus.cases[name].cluster, [name]) for name in corpus.mistakes]
    groups += [(cluster, names) for cluster in corpus.objectives if (names := corpus.harmless_on(cluster))]
    prepared = []
    for cluster, names in groups:
        options = (corpus.objectives[cluster], corpus.cases[names[0]].likeliest)
        prepared.append(store.prepare(cluster, names, options))
    runs: dict[str, DetectionRun] = {}
    diagnoses: dict[str, DiagnosisScore] = {}
    for (cluster, names), files in zip(groups, prepared, strict=True):
        case = corpus.cases[names[0]]
        search = FirstFindingSearch(files, corpus.objectives[cluster], progress, repairs=not case.harmless)
        run = store.result(files, partial(_search, search, case.likeliest))
        runs |= dict.fromkeys(names, run)
        truth = "harmless" if case.harmless else ", ".join(case.hosts) or "whole cluster"
        yield _announced(f"{', '.join(names)} ({truth})", run)
        if not case.harmless:
            lines = TrueLines(files, store.prepare(cluster, names, None, only_drift=True))
            diagnoses[names[0]] = lines.score(run)
            print(indent("\n".join(lines.describe(run)), "  "), file=sys.stderr)
    yield from shares(corpus.cases, runs)
    yield from _diagnosis_shares(diagnoses)


def _search(search: FirstFindingSearch, likeliest: Sequence[str]) -> DetectionRun:
    return run_async(search.run(likeliest))


def _diagnosis_shares(diagnoses: Mapping[str, DiagnosisScore]) -> Iterator[Case]:
    scores = diagnoses.values()
    yield from _share("the first suspect is on the host", [score.names_host for score in scores])
    yield from _share("the first suspect is the line", [score.names_line for score in scores])
    yield from _share("the line is among the first three", [score.is_among_three for score in scores])
    yield from _share("cured, and nothing else changed", [score.is_cured for score in scores])
    title = "patches that touch other lines"
    if flagged := [name for name, score in diagnoses.items() if score.touches_other_lines]:
        title += f" (read {', '.join(flagged)})"
    yield from _share(title, [score.touches_other_lines for score in scores])


def shares(corpus: Mapping[str, CorpusCase], runs: Mapping[str, DetectionRun]) -> Iterator[Case]:
    """Score the runs. A finding that the same cluster also has with its harmless changes catches no mistake."""
    harmless = [runs[name] for name, case in corpus.items() if case.harmless]
    controls = {case.cluster: runs[name] for name, case in corpus.items() if case.harmless}
    by_labs, with_review, inconclusive = [], [], []
    for name, case in corpus.items():
        if not case.harmless:
            run, control = runs[name], controls.get(case.cluster, DetectionRun())
            found = _new(run.findings, control.findings) if run.verdict == "fail" else []
            by_labs.append(_score(case, found))
            with_review.append(_score(case, found, _new(run.errors, control.errors)))
            inconclusive.append(run.verdict != "pass" and not found)
    for how, scores in (("by the labs alone", by_labs), ("with the review", with_review)):
        yield from _share(f"caught {how}", [score.is_caught for score in scores])
        yield from _share(f"caught {how}, with the right host", [score.has_right_host for score in scores])
    yield from _share("mistakes with inconclusive labs", inconclusive)
    yield from _share("false alarms", [run.verdict == "fail" or bool(run.errors) for run in harmless])
    yield from _share(
        "harmless changes with inconclusive labs", [run.verdict not in ("pass", "fail") for run in harmless]
    )


def _new(found: Mapping[str, list[str]], control: Mapping[str, list[str]]) -> list[list[str]]:
    """Return the named hosts of each finding that the control lacks."""
    return [hosts for finding, hosts in found.items() if control.get(finding) != hosts]


def _score(case: CorpusCase, found: Sequence[list[str]], errors: Sequence[list[str]] = ()) -> MistakeScore:
    is_caught = bool(found or errors)
    is_named = not case.hosts or not _blamed(found, errors).isdisjoint(case.hosts)
    return MistakeScore(is_caught, has_right_host=is_caught and is_named)


def _blamed(found: Iterable[list[str]], errors: Iterable[list[str]]) -> set[str]:
    """Return the hosts of the errors, and those that the labs name most often.

    One mistake can fail a duty of every host, so that merely being named proves little.
    """
    return {*multimode(chain(*found)), *chain(*errors)}


def _harm_drills(corpus: DetectionCorpus, store: DetectionStore) -> Iterator[Case]:
    prepared = {}
    for name in corpus.mistakes:
        case = corpus.cases[name]
        if case.drill is None:
            print(f"{name}: skipped, because it has no drill", file=sys.stderr)
            continue
        prepared[name] = {
            "with the mistake": store.prepare(case.cluster, [name], case.drill),
            "on the sound cluster": store.prepare(case.cluster, [name], case.drill, only_drift=True),
        }
    shown = []
    for name, clusters in prepared.items():
        verdicts = []
        for where, files in clusters.items():
            drill = files.with_name("harm.json")
            drill.write_text(json.dumps(corpus.cases[name].drill, indent=1))
            run = store.result(files, partial(run_harm_drill, drill, files))
            verdicts.append(run.verdict)
            yield _announced(f"{name} {where}", run)
        shown.append(verdicts == ["fail", "pass"])
    yield from _share("mistakes whose drill shows their harm", shown)


def _announced(title: str, run: DetectionRun) -> Case:
    """Return a run's row. Also print it at once, because the whole benchmark can take hours."""
    named = sorted(_blamed(run.findings.values(), run.errors.values()))
    details = {"found": list(run.findings), "review": list(run.errors), "named": named}
    parts = [f"{label}: {', '.join(items)}" for label, items in details.items() if items]
    text = "; ".join(filter(None, [f"{title}: {run.verdict}", run.reason, *parts]))
    print(text, *(f"  outlast report {store}" for store in run.stores), sep="\n", file=sys.stderr)
    return Case(text, run.took_s, "s")


def _share(title: str, flags: Sequence[bool]) -> Iterator[Case]:
    if flags:
        yield Case(f"{title}: {sum(flags)} of {len(flags)}", 100 * sum(flags) / len(flags), "%")
