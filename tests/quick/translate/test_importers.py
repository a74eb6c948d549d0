"""What every importer guarantees: a note for each line, no leaked password, and one clear error."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from pathlib import Path

import pytest
from checkout import CHECKOUT
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from outlast._internal.base.config import ClusterSpec, load_cluster, to_document
from outlast._internal.base.config.importers.base import Action, Source
from outlast._internal.base.config.importers.registry import IMPORTERS, importer_of
from outlast._internal.base.config.writing import written
from outlast._internal.base.errors import ConfigError
from outlast._internal.translate.importing import Imported, import_files

SAMPLES = CHECKOUT / "examples" / "imports"
SETS: Mapping[str, tuple[str, ...]] = {
    "patroni": ("patroni-1.yml", "patroni-2.yml", "patroni-3.yml"),
    "haproxy": ("haproxy.cfg",),
    "pgbouncer": ("pgbouncer.ini",),
    "pgpool": ("pgpool.conf",),
    "pg_hba": ("pg_hba.conf",),
    "etcd": ("etcd.env",),
    "postgresql": ("postgresql.conf",),
    "repmgr": ("repmgr/repmgr-1.conf", "repmgr/repmgr-2.conf"),
    "compose": ("compose/docker-compose.yml",),
    "autobase": ("autobase/inventory", "autobase/main.yml"),
    "patronictl": ("show-config.yml",),
    "pigsty": ("pigsty.yml",),
    "operator": ("operator.yaml",),
    "helm-cloudnative-pg": ("helm/cloudnative-pg.yaml",),
    "helm-pgo": ("helm/pgo.yaml",),
    "helm-postgresql-ha": ("helm/postgresql-ha.yaml",),
    "helm-postgresql": ("helm/postgresql.yaml",),
}
LINE_A_SETTING = ("haproxy", "pgbouncer", "pgpool")
"""Formats with one setting per line, for which a note can be required for each line."""


class Machine:
    """A machine with PostgreSQL 18, 16 and 15, of which 15 alone has pg_stat_statements."""

    def major(self, wanted: int | None) -> int | None:
        return 18 if wanted is None else wanted if wanted in (18, 16, 15) else None

    def with_libraries(self, libraries: tuple[str, ...]) -> int | None:
        return 15 if "pg_stat_statements" in libraries else None

    def lacking(self, major: int | None, libraries: tuple[str, ...]) -> tuple[str, ...]:
        return tuple(one for one in libraries if major != 15 or one != "pg_stat_statements")

    def refused(self, major: int | None, parameters: Mapping[str, str]) -> Mapping[str, str]:
        return {name: "PostgreSQL says: no" for name in parameters if name == "old_parameter"}

    def refused_by_pgpool(self, parameters: Mapping[str, str]) -> Mapping[str, str]:
        return {name: "Pgpool-II has no such setting" for name in parameters if name == "old_setting"}

    def refused_by_pgbouncer(self, parameters: Mapping[str, str]) -> Mapping[str, str]:
        return {name: "PgBouncer says: no" for name in parameters if name == "max_prepared_statements"}


def imported(*files: str | Path, nodes: int | None = None) -> Imported:
    return import_files([str(file) for file in files], Machine(), nodes=nodes)


def sample(kind: str) -> Imported:
    return imported(*(SAMPLES / name for name in SETS[kind]))


def said(found: Imported, key: str) -> list[tuple[Action, str]]:
    return [(note.action, note.words) for note in found.notes if note.at.key.endswith(key)]


def test_every_format_has_a_sample() -> None:
    assert set(SETS) == set(IMPORTERS)


@pytest.mark.parametrize("kind", SETS)
def test_the_format_of_each_sample_is_detected(kind: str) -> None:
    for name in SETS[kind]:
        assert importer_of(Source.read(str(SAMPLES / name)), None).name == kind


@pytest.mark.parametrize("kind", SETS)
def test_the_imported_cluster_round_trips_through_a_cluster_file(kind: str, tmp_path: Path) -> None:
    spec = sample(kind).spec
    file = tmp_path / "cluster.yaml"
    file.write_text(written(spec))
    assert load_cluster(file) == spec


@pytest.mark.parametrize("kind", SETS)
def test_no_password_reaches_the_cluster_file_or_the_notes(kind: str) -> None:
    found = sample(kind)
    secrets = {
        word for name in SETS[kind] for word in re.findall(r"[a-z]+-secret-\d", (SAMPLES / name).read_text())
    }
    assert secrets or kind in (
        "patronictl",
        "operator",
        "pg_hba",
        "etcd",
    )
    shown = written(found.spec) + json.dumps(to_document(found.spec)) + repr(found)
    assert not [word for word in secrets if word in shown]


@pytest.mark.parametrize("kind", LINE_A_SETTING)
def test_every_setting_line_gets_a_note(kind: str) -> None:
    found = sample(kind)
    (name,) = SETS[kind]
    told = {note.at.line for note in found.notes}
    sections = r"\s*([#;].*)?|\[.*\]|(global|defaults|listen stats)"
    untold = [
        line
        for number, line in enumerate((SAMPLES / name).read_text().splitlines(), start=1)
        if not re.fullmatch(sections, line) and number not in told
    ]
    assert untold == []


@pytest.mark.parametrize("kind", SETS)
def test_notes_come_in_the_order_of_the_lines_and_none_twice(kind: str) -> None:
    found = sample(kind)
    assert len(set(found.notes)) == len(found.notes)
    for name in SETS[kind]:
        lines = [note.at.line or 0 for note in found.notes if note.at.file == str(SAMPLES / name)]
        assert lines == sorted(lines)


@pytest.mark.parametrize("kind", SETS)
def test_every_note_has_an_explanation(kind: str) -> None:
    found = sample(kind)
    assert found.of(Action.TAKEN)
    assert all(note.words for note in found.notes)


@pytest.mark.parametrize("kind", SETS)
@settings(
    max_examples=25,
    deadline=None,
    suppress_health_check=[HealthCheck.function_scoped_fixture, HealthCheck.too_slow],
)
@given(data=st.data())
def test_a_damaged_file_is_imported_or_rejected_with_a_config_error(
    kind: str, data: st.DataObject, tmp_path: Path
) -> None:
    name = SETS[kind][-1]
    lines = (SAMPLES / name).read_text().splitlines()
    at = data.draw(st.integers(0, len(lines) - 1))
    damage = data.draw(
        st.sampled_from(
            ["", "  - [", "x", "null", "'", "\t:", "key: {a: [b]}", "server", "a = b", "{{", "0: 1"]
        )
    )
    here = data.draw(st.sampled_from(["line", "value", "end"]))
    if here == "line":
        lines[at] = damage
    elif here == "value":
        lines[at] = re.sub(r"([:=]\s*).*$", lambda found: found[1] + damage, lines[at])
    else:
        lines = lines[:at]
    file = tmp_path / Path(name).name
    file.write_text("\n".join(lines))
    try:
        found = import_files([str(file)], Machine(), format_=kind)
        assert isinstance(found.spec, ClusterSpec)
    except ConfigError as error:
        assert error.file is not None


@pytest.mark.parametrize(
    ("text", "kind", "line", "words"),
    [
        ("scope: a\nbootstrap: [1]\n", "patroni", 2, "bootstrap.dcs|must be a mapping"),
        (
            "scope: a\nbootstrap:\n  dcs: {ttl: soon}\n",
            "patroni",
            3,
            "ttl: must be an integer number of seconds",
        ),
        ("services: {}\nservices: {}\n", "compose", 2, "duplicate key"),
        ("defaults\n  mode tcp\n", "haproxy", None, "lists no servers"),
        ("listen a\n  server x\n", "haproxy", 2, "has no address"),
        ("listen a\n  server x 10.0.0.1:5432 check fall many\n", "haproxy", 2, "haproxy.fall"),
        ("[pgbouncer]\nnonsense\n", "pgbouncer", 2, "invalid assignment"),
        ("backend_hostname0 = 'a'\nbackend_port0 = many\n", "pgpool", 2, "must be a port"),
        (
            "services:\n  a: {image: redis}\n",
            "compose",
            1,
            "no container appears to be a PostgreSQL server",
        ),
        ("kind: postgresql\nspec: {numberOfInstances: 99}\n", "operator", 2, "numberOfInstances"),
        ("postgresql_parameters:\n  - max\n", "autobase", 2, "must be {option"),
    ],
)
def test_bad_input_is_one_error_that_names_the_place(
    text: str, kind: str, line: int | None, words: str, tmp_path: Path
) -> None:
    file = tmp_path / "given"
    file.write_text(text)
    with pytest.raises(ConfigError, match=words) as caught:
        import_files([str(file)], Machine(), format_=kind)
    assert (caught.value.file, caught.value.line) == (str(file), line)


def test_an_unknown_format_is_rejected_with_the_list_of_formats(tmp_path: Path) -> None:
    file = tmp_path / "nginx.conf"
    file.write_text("worker_processes 1;\n")
    with pytest.raises(ConfigError, match="cannot detect the file format") as caught:
        imported(file)
    assert "patroni, compose" in str(caught.value.hint)
