"""``bench detection`` credits a suspect or a patch only for the lines of the mistake."""

import pytest
from benchmarks.detection_diagnosis import DiagnosisScore, TrueLines
from benchmarks.detection_runs import DetectionRun, likeliest_first

from outlast._internal.postgres.editing.diff import new_file_diff, unified_diff
from outlast._internal.results.history.diagnosis import SuspectLine

HOSTS = ("db1", "db2", "db3")
SOUND = "a b c d e f"
WRONG = "a b c d X f"
MISSING = "a b c d f"


def as_lines(words):
    return "".join(f"{word}\n" for word in words.split()).encode()


def plant(top, mistake, hosts=("db2",)):
    for host in HOSTS:
        for name, words in (("sound", SOUND), ("shop", mistake if host in hosts else SOUND)):
            (top / name / host).mkdir(parents=True)
            (top / name / host / "app.conf").write_bytes(as_lines(words))
    return TrueLines(top / "shop", top / "sound")


def suspecting(top, places, *, is_proved=False):
    lines = [SuspectLine(host, f"{top}/shop/{host}/app.conf", line, is_proved) for host, line in places]
    return DetectionRun("fail", suspects=lines)


@pytest.mark.parametrize(("mistake", "right"), [(WRONG, [5]), (MISSING, [4, 5]), (f"X {SOUND}", [1])])
def test_a_neighbour_counts_only_for_a_missing_line(tmp_path, mistake, right):
    truth = plant(tmp_path, mistake)
    named = [line for line in range(8) if truth.score(suspecting(tmp_path, [("db2", line)])).names_line]
    assert named == right
    assert truth.score(suspecting(tmp_path, [("db1", right[0])])) == DiagnosisScore()


@pytest.mark.parametrize(("lines", "is_among_three"), [((1, 2, 5), True), ((1, 2, 3, 5), False)])
def test_a_line_on_every_host_is_one_of_the_three_suspects(tmp_path, lines, is_among_three):
    run = suspecting(tmp_path, [(host, line) for line in lines for host in HOSTS])
    score = plant(tmp_path, WRONG, HOSTS).score(run)
    assert score == DiagnosisScore(names_host=True, is_among_three=is_among_three)


@pytest.mark.parametrize(
    ("mistake", "patched", "is_exact"),
    [
        (WRONG, SOUND, True),
        (WRONG, "a b c d Y f", True),
        (WRONG, MISSING, True),
        (WRONG, "Y b c d e f", False),
        (WRONG, "a b c d e Y f", False),
        (WRONG, "a b c d Y X f", False),
        (MISSING, SOUND, True),
        (MISSING, "a b c d Y f", True),
        (MISSING, "e a b c d f", True),
        (MISSING, "a b c e f", False),
        (MISSING, "a b c d e Y f", False),
        (MISSING, "Y a b c d f", False),
        ("b a c d e f", SOUND, True),
        ("", SOUND, True),
    ],
)
def test_a_patch_counts_if_it_cured_and_touches_only_the_mistake(tmp_path, mistake, patched, is_exact):
    truth = plant(tmp_path, mistake)
    patch = unified_diff(f"{tmp_path}/shop/db2/app.conf", as_lines(mistake), as_lines(patched)).text
    score = truth.score(DetectionRun(patch=patch, has_cured=True))
    assert score == DiagnosisScore(is_cured=is_exact, touches_other_lines=not is_exact)
    assert not truth.score(DetectionRun(patch=patch)).is_cured


def test_a_patch_that_also_creates_another_file_is_flagged(tmp_path):
    patch = unified_diff(f"{tmp_path}/shop/db2/app.conf", as_lines(WRONG), as_lines(SOUND)).text
    patch += new_file_diff(f"{tmp_path}/shop/db2/other.conf", "e\n")
    assert "READ THIS PATCH" in "".join(plant(tmp_path, WRONG).describe(DetectionRun(patch=patch)))


def test_without_a_patch_the_proved_suspects_must_be_exactly_the_mistake(tmp_path):
    truth = plant(tmp_path, WRONG, HOSTS)
    exact = [(host, 5) for host in HOSTS]
    assert truth.score(suspecting(tmp_path, exact, is_proved=True)).is_cured
    assert not truth.score(suspecting(tmp_path, exact)).is_cured
    for places in (exact[:2], [*exact, ("db1", 1)]):
        assert not truth.score(suspecting(tmp_path, places, is_proved=True)).is_cured


def test_the_likeliest_failures_run_first_and_none_runs_twice():
    ordered = likeliest_first(["tour-a", "tour-b", "blip", "kill"], ["kill", "unknown", "*-b", "tour-*"])
    assert ordered == ["kill", "tour-b", "tour-a", "blip"]
