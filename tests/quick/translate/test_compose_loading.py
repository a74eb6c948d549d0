"""Compose files are loaded as ``docker compose config`` loads them."""

from __future__ import annotations

from pathlib import Path

import pytest

from outlast._internal.base.config.importers.base import At, Source
from outlast._internal.base.errors import ConfigError
from outlast._internal.deployment.compose.compose_files import load_project
from outlast._internal.deployment.compose.container import Container
from outlast._internal.deployment.compose.variables import interpolate

AT = At("compose.yml", 3, "image")


def loaded(folder: Path, files: dict[str, str], given: int = 1) -> dict[str, Container]:
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)
    project = load_project([Source.read(str(folder / name)) for name in list(files)[:given]])
    return {name: Container(name, service, project) for name, service in project.model["services"].items()}


@pytest.mark.parametrize(
    ("text", "expected", "unset"),
    [
        ("$SET/${SET}", "x/x", ()),
        ("${EMPTY:-d} ${EMPTY-d} ${NONE-d}", "d  d", ()),
        ("${NONE:-${OTHER:-${SET}}}!", "x!", ()),
        ("${SET:+a}${EMPTY:+b}${EMPTY+c}${NONE+d}", "ac", ()),
        ("${SET:?needed}${EMPTY?needed}", "x", ()),
        ("${NONE:?needed}$OTHER", "", ("NONE", "OTHER")),
        ("$$SET $${SET} $$$SET 5$ $(date)", "$SET ${SET} $x 5$ $(date)", ()),
        ("${DB_PASSWORD}", "hidden", ()),
    ],
)
def test_every_form_of_interpolation(text: str, expected: str, unset: tuple[str, ...]) -> None:
    result = interpolate(text, AT, {"SET": "x", "EMPTY": "", "DB_PASSWORD": "words-of-mine"})
    assert (result, result.unset) == (expected, unset)


@pytest.mark.parametrize("text", ["${", "${}", "${A", "${A/b/c}", "${A:-" * 50 + "}" * 50])
def test_a_malformed_variable_is_refused_with_its_line(text: str) -> None:
    with pytest.raises(ConfigError, match=r"invalid .* substitution") as caught:
        interpolate(text, AT, {})
    assert caught.value.line == 3


def test_the_shell_goes_before_dot_env_and_environment_before_env_files(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("MAJOR", "17")
    files = {
        "c.yml": "services: {db: {image: 'postgres:${TAG}', env_file: [a.env, b.env], environment: [A=own, BARE]}}",
        ".env": "MAJOR=15\nexport TAG=${MAJOR}-alpine # small\nBARE='$kept'\n",
        "a.env": "A=file\nB=first\nC=first\n",
        "b.env": 'B="two\\nlines"\r\nD=${C}\r\n',
    }
    db = loaded(tmp_path, files)["db"]
    assert db.image == "postgres:17-alpine"
    assert db.env == {"A": "own", "B": "two\nlines", "C": "first", "D": "first", "BARE": "$kept"}
    assert db.env["D"].at == At(str(tmp_path / "b.env"), 2, "D")


BASE = """
services:
  db:
    image: postgres:15
    command: [postgres, -c, fsync=on]
    environment: [A=1, B=1, C=1]
    ports: ["1:1"]
    expose: ["1"]
    volumes: [./a.conf:/etc/x.conf, data:/data]
  gone: {image: redis}
"""
OVER = """
services:
  db:
    command: [postgres]
    environment: {B: 2, C: !reset null}
    ports: !override ["2:2"]
    expose: ["2"]
    volumes: [./b.conf:/etc/x.conf]
  gone: !reset null
"""


@pytest.mark.parametrize(
    ("names", "given"), [(("a.yml", "b.yml"), 2), (("compose.yaml", "compose.override.yml"), 1)]
)
def test_an_override_file_is_merged_by_the_rules_of_compose(
    tmp_path: Path, names: tuple[str, str], given: int
) -> None:
    (db,) = loaded(tmp_path, dict(zip(names, (BASE, OVER), strict=True)), given).values()
    assert db.env == {"A": "1", "B": "2"}
    assert [db.service[key] for key in ("command", "ports", "expose")] == [["postgres"], ["2:2"], ["1", "2"]]
    assert db.service["volumes"] == {
        "/etc/x.conf": {"path": str(tmp_path / "b.conf")},
        "/data": {"volume": "data"},
    }


def test_an_override_file_is_not_merged_into_a_file_of_another_name(tmp_path: Path) -> None:
    assert list(loaded(tmp_path, {"prod.yml": BASE, "compose.override.yml": OVER})) == ["db", "gone"]


def test_extends_and_include_keep_the_directory_of_their_own_file(tmp_path: Path) -> None:
    files = {
        "c.yml": "include: [store/c.yml]\nservices:\n  a: {extends: {file: lib/base.yml, service: pg}, scale: 2}\n"
        "  b: {extends: a, environment: {X: b}}\n",
        "lib/base.yml": "services: {pg: {image: postgres, environment: [X=base, Y=base], volumes: [./p.conf:/p.conf]}}",
        "store/c.yml": "services: {etcd: {image: 'etcd:${ETCD_TAG}'}}",
        "store/.env": "ETCD_TAG=3.5",
    }
    found = loaded(tmp_path, files)
    assert (found["b"].env, found["b"].copies) == ({"X": "b", "Y": "base"}, 2)
    assert found["b"].files[0].origin == str(tmp_path / "lib" / "p.conf")
    assert found["etcd"].image == "etcd:3.5"


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("include: [c.yml]\nservices: {}", "circular include"),
        ("services: {a: {extends: b}, b: {extends: a}}", "extends itself"),
        ("services: {a: {extends: b}}", "does not refer to a service"),
        ("services: {a: 5}", "must be a mapping"),
        ("services: {a: {volumes: [[1]]}}", "not valid Compose syntax"),
    ],
)
def test_a_project_that_compose_refuses_is_refused(tmp_path: Path, text: str, message: str) -> None:
    with pytest.raises(ConfigError, match=message) as caught:
        loaded(tmp_path, {"c.yml": text})
    assert caught.value.line == 1
