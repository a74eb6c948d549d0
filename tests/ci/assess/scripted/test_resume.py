"""What a run has shown survives a kill, and the next command goes on from it."""

import shutil
import time
from dataclasses import replace
from pathlib import Path

import pytest
from program import outlast_in_process
from scripted_labs import Happening, ScriptedLabs, loses_without_sync

import outlast
from outlast._internal.assess.record import open_journal
from outlast._internal.assess.resuming.project import ProjectSnapshot, find_change
from outlast._internal.results.history.assessment_store import in_use, load_assessment


def names(labs):
    """Return the drills that have run since the last call."""
    ran = [drill.name for drill, _ in labs.runs]
    labs.runs.clear()
    return ran


def command(*options):
    return outlast_in_process("assess", "lab.yaml", "--no-simulate", "--json", *options)


async def test_a_finding_is_on_disk_when_it_is_announced(assess, tmp_path):
    stored = []

    def progress(line):
        if "found:" in line:
            stored.append(
                (load_assessment(tmp_path / "store").verdict, len(open_journal(tmp_path / "store").records))
            )

    await assess(ScriptedLabs(loses_without_sync), progress=progress)
    assert stored[0] == ("fail", 1)


@pytest.mark.parametrize("kept", [1, 4, 7])
async def test_a_resumed_assessment_makes_only_the_missing_runs(assess, tmp_path, kept):
    labs = ScriptedLabs(loses_without_sync)
    whole = await assess(labs)
    all_runs = names(labs)
    journal = open_journal(tmp_path / "store").path
    lines = journal.read_bytes().splitlines(keepends=True)
    journal.write_bytes(b"".join(lines[:kept]) + lines[kept][:50])
    resumed = await assess(labs)
    assert names(labs) == all_runs[kept:]
    assert replace(resumed, started=whole.started, duration_s=whole.duration_s) == whole


def test_exitfirst_stops_without_a_fix_and_resume_finishes_the_work(labs):
    first = command("-x").json
    assert (first["verdict"], first["ended"], first["recommendation"]) == ("fail", "exitfirst", None)
    assert names(labs) == ["partition"]
    resumed = command("--resume").json
    assert names(labs)[:2] == ["manager", "blip"]
    assert resumed["store"] == first["store"] and resumed["recommendation"]["verified"]
    assert resumed["replay"] == first["replay"].replace(" --exitfirst", "")


def test_report_tells_a_running_assessment_from_an_interrupted_one(labs):
    reports, killed = [], Path("killed")

    def report_meanwhile(drill, _spec):
        if drill.name == "manager":
            reports.append(outlast_in_process("report", "last", "--json"))
            shutil.copytree(reports[0].json["store"], killed)
        return Happening()

    labs.script = report_meanwhile
    command()

    (running,) = reports
    assert running.json["ended"] == "running" and "still running" in running.err
    assert "interrupted" not in running.out
    assert "was interrupted" in outlast_in_process("report", str(killed)).out


def test_resume_refuses_other_inputs(labs, monkeypatch):
    def refusal(*options):
        return command("--resume", *options).json["error"]["message"]

    assert "found no earlier assessment" in refusal()
    store = command("-x", "--seed", "1").json["store"]
    for option, value in {
        "--rto": "90s",
        "--rpo": "9",
        "--only": "blip",
        "--accept": "blip",
        "--seed": "2",
    }.items():
        assert f"{option} has changed" in refusal(option, value)
    assert "settings have changed" in refusal("--set", "sync=on")
    with in_use(Path(store)):
        assert "still running" in refusal()
    Path("rows.sql").write_text("SELECT 2;")
    assert "files or the settings have changed" in refusal()
    monkeypatch.setattr(outlast, "__version__", "99.0")
    assert "to 99.0" in refusal()
    assert names(labs) == ["partition"]


def test_a_refusal_is_about_the_assessment_with_the_same_selection(labs):
    command("-x")
    command("--only", "blip")

    assert "--rto has changed" in command("--resume", "--rto", "90s").json["error"]["message"]


def test_an_older_result_does_not_stand_in_for_an_assessment_that_was_killed_before_its_first_run(labs):
    older = Path(command("-x").json["store"])
    killed = older.with_name("20990101T000000Z-assess-0000")
    killed.mkdir()
    (killed / "inputs.json").write_bytes((older / "inputs.json").read_bytes())

    done = outlast_in_process("report", "last", "--json")

    assert "has not started a run" in done.json["error"]["message"]


def test_last_failed_selects_a_failure_until_it_passes(labs):
    shown = {"partition": Happening(took_effect=False), "blip": Happening(rejoins=False)}
    labs.script = lambda drill, _spec: shown.get(drill.name, Happening())
    command("-x")
    shown.clear()
    Path("rows.sql").write_text("SELECT 2;")
    command("--only", "blip")
    names(labs)
    result = command("--last-failed", "--accept", "manager").json
    assert (names(labs), result["verdict"], result["selected_verdict"]) == (["partition"], "unknown", "pass")
    assert "--only partition" in result["replay"]
    assert "--last-failed leaves out" in str(result["reasons"])
    assert "--last-failed left it out" in str(result["not_tested"])
    assert "--only" not in str(result["not_tested"])
    assert command("--last-failed").json["verdict"] == "pass"


def test_every_report_lists_an_inconclusive_run_with_what_it_saw(labs):
    shown = [Happening(took_effect=False, outage_s=300)]
    labs.script = lambda *_: shown.pop() if shown else Happening()
    done = outlast_in_process("assess", "lab.yaml", "--no-simulate", "--html", "a.html", "--junit", "a.xml")
    assert done.code == 0
    for text in (
        done.out,
        outlast_in_process("report", "last").out,
        *map(Path.read_text, Path().glob("a.*")),
    ):
        assert "partition: did not take effect. It also saw: outage: 300." in text, text


def test_the_summary_says_how_often_a_finding_occurred(labs):
    shown = [Happening(lost=1)]
    labs.script = lambda *_: shown.pop() if shown else Happening()
    assert "was lost, in 1 of 3 runs" in outlast_in_process("assess", "lab.yaml", "--no-simulate").out


def test_a_programs_directory_changes_with_its_sources_but_not_with_its_reports(tmp_path):
    project = tmp_path / "shop"
    project.mkdir()
    before = ProjectSnapshot(str(project), (), (str(project / "report.html"),))
    since_ns = time.time_ns() - 10**9
    for name in ("report.html", "assess.log"):
        (project / name).touch()
    assert find_change(before, since_ns) is None
    assert find_change(replace(before, names=("gone.py",)), since_ns) == str(project / "gone.py")
    (project / "app").mkdir()
    (project / "app/pool.py").touch()
    assert find_change(before, since_ns) == str(project / "app/pool.py")
    assert find_change(before, time.time_ns() + 10**9) is None
