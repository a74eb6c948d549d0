"""A change of a file in a container is traced to the template or the variable that it was made from."""

from __future__ import annotations

from pathlib import Path

import pytest

from outlast._internal.assess.compose.review import in_project
from outlast._internal.assess.compose.tracing import ProjectSources
from outlast._internal.results.history.review import ReviewItem

RENDERED = (
    "scope: shop\nname: db1\nbootstrap:\n  dcs:\n    ttl: 30\n    loop_wait: 10\n    retry_timeout: 9\n"
)
SCRIPT = """\
cat > /tmp/node.yml <<END
  scope: shop
  name: $NODE
  bootstrap:
    dcs:
      ttl: $SHOP_TTL
      loop_wait: 10
      retry_timeout: ${PATIENCE}
END
"""
COMPOSE = "services:\n  db1:\n    environment: {SHOP_TTL: 30, OTHER: 30, PATIENCE: 9}\n"


def traced(folder: Path, changed: str, variables: dict[str, str]) -> dict[str, str] | None:
    project, rendered = folder / "project", folder / "node.yml"
    project.mkdir()
    for name, text in {"compose.yml": COMPOSE, "start.sh": SCRIPT, "README.md": RENDERED}.items():
        (project / name).write_text(text)
    rendered.write_text(RENDERED)
    sources = ProjectSources([project / "compose.yml"])
    edits = sources.trace(rendered, changed, variables)
    return None if edits is None else {path.name: text for path, text in sources.edited(edits).items()}


def test_a_literal_line_is_changed_in_its_script_with_that_indentation(tmp_path: Path) -> None:
    changed = RENDERED.replace("loop_wait: 10", "loop_wait: 5")
    assert traced(tmp_path, changed, {}) == {"start.sh": SCRIPT.replace("loop_wait: 10", "loop_wait: 5")}


def test_a_new_line_may_follow_one_that_holds_a_variable(tmp_path: Path) -> None:
    changed = RENDERED.replace("ttl: 30\n", "ttl: 30\n    synchronous_mode: true\n")
    expected = SCRIPT.replace("_TTL\n", "_TTL\n      synchronous_mode: true\n")
    assert traced(tmp_path, changed, {}) == {"start.sh": expected}


def test_a_value_from_a_variable_is_changed_in_the_compose_file(tmp_path: Path) -> None:
    edited = traced(tmp_path, RENDERED.replace("ttl: 30", "ttl: 20"), {"SHOP_TTL": "30", "OTHER": "30"})
    assert edited == {"compose.yml": COMPOSE.replace("SHOP_TTL: 30", "SHOP_TTL: 20")}


def test_a_variable_of_any_name_is_found_through_the_template(tmp_path: Path) -> None:
    edited = traced(tmp_path, RENDERED.replace("retry_timeout: 9", "retry_timeout: 5"), {"PATIENCE": "9"})
    assert edited == {"compose.yml": COMPOSE.replace("PATIENCE: 9", "PATIENCE: 5")}


def test_a_value_without_a_source_is_not_traced(tmp_path: Path) -> None:
    assert traced(tmp_path, RENDERED.replace("ttl: 30", "ttl: 20"), {"OTHER": "30"}) is None


@pytest.mark.parametrize(
    ("file", "line", "place"),
    [
        ("db1/tmp/node.yml", 5, ("start.sh", 6)),
        ("db1/tmp/node.yml", 6, ("start.sh", 7)),
        ("db1/etc/of-the-image.cfg", 1, ("db1:/etc/of-the-image.cfg", 1)),
        ("db1/etc/environment.d/etcd", 1, ("the variables of db1", None)),
        ("versions.txt", None, ("the images", None)),
    ],
)
def test_a_remark_names_a_place_that_the_user_has(file, line, place, tmp_path, monkeypatch) -> None:
    project, top = tmp_path / "project", tmp_path / "containers"
    files = {
        project / "compose.yml": COMPOSE,
        project / "start.sh": SCRIPT,
        top / "db1/tmp/node.yml": RENDERED,
        top / "db1/etc/of-the-image.cfg": "global\n",
    }
    for path, text in files.items():
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
    monkeypatch.chdir(project)
    remark = ReviewItem(file=str(top / file), line=line, severity="warning", summary="")
    moved = in_project(remark, top, ProjectSources([project / "compose.yml"]))
    assert (moved.file, moved.line) == place


def test_two_timeouts_that_one_command_sets_are_both_edited(tmp_path: Path) -> None:
    text = "# pgautofailover.a = 90\npsql -c 'ALTER SYSTEM SET pgautofailover.a TO %d' -c 'pgautofailover.b=%d'\n"
    (file := tmp_path / "compose.yml").write_text(text % (90, 80))
    sources = ProjectSources([file])
    edits = sources.restated("pgautofailover.a", "90", "9", {}, {})
    edits |= sources.restated("pgautofailover.b", "80", "8", {}, edits)
    assert sources.edited(edits) == {file: text % (9, 8)}
