"""Files mean the same however an editor saved them and however their values are spelled."""

from pathlib import Path

import pytest

from outlast._internal.base.config import load_cluster, load_drill
from outlast._internal.base.config.document import parse_document, read_document, read_text
from outlast._internal.base.config.importers.base import Source
from outlast._internal.base.errors import ConfigError
from outlast._internal.base.units import parse_duration_s
from outlast._internal.drill.faults.base import Param
from outlast._internal.systems.pg_auto_failover.envfile import load_env_file

ENCODINGS = ["utf-8-sig", "utf-16", "utf-16-le", "utf-16-be", "utf-32"]


def saved(folder: Path, content: str | bytes, name: str = "file.yaml") -> Path:
    (folder / name).write_bytes(content.encode() if isinstance(content, str) else content)
    return folder / name


@pytest.mark.parametrize("encoding", ENCODINGS)
@pytest.mark.parametrize(
    ("name", "text"),
    [("a.yaml", "a: é\r\nb: 2\r\n"), ("a.toml", 'a = "é"\r\nb = 2\r\n'), ("a.json", '{"a": "é",\r\n"b": 2}')],
)
def test_a_document_saved_on_windows_has_the_same_values_and_lines(tmp_path, encoding, name, text):
    document = read_document(saved(tmp_path, text.encode(encoding), name))
    assert document.data == {"a": "é", "b": 2}
    assert document.place(("b",)).line == 2


def test_an_env_file_from_powershell_keeps_its_password(tmp_path):
    file = saved(tmp_path, "APP_PASSWORD=pä$$\r\n".encode("utf-16"), ".env")
    assert load_env_file(file).app_password == "pä$$"


def test_a_comment_may_be_in_a_legacy_code_page(tmp_path):
    text = "# Größe\na: it's # für\nb: '#' # \u2019\n"
    assert read_document(saved(tmp_path, text.encode("cp1252"))).data == {"a": "it's", "b": "#"}


@pytest.mark.parametrize("value", ["é", "'a # é'", '"a \\" # é"', "a#é", "é # é", "|\n  # é"])
def test_a_value_in_a_legacy_code_page_is_refused(tmp_path, value):
    with pytest.raises(ConfigError, match=r"file\.yaml:2: not valid UTF-8"):
        read_document(saved(tmp_path, f"a: 1\nb: {value}\n".encode("cp1252")))


@pytest.mark.parametrize(
    "content", [b"a: 1\n" + "b: 2\n".encode("utf-16-le"), "a: 1\nb: 2".encode("utf-16")[:-1]]
)
def test_mixed_or_truncated_utf16_is_refused_with_its_line(tmp_path, content):
    with pytest.raises(ConfigError) as caught:
        read_text(saved(tmp_path, content))
    assert caught.value.line == 2
    assert "save the file as UTF-8" in str(caught.value.hint)


@pytest.mark.parametrize(
    ("text", "seconds"),
    [("1m30s", 90), ("1h 5min", 3900), ("30sec", 30), ("2 min", 120), ("2 Hours", 7200), (".5s", 0.5)],
)
def test_durations_are_read_as_typed(text, seconds):
    assert parse_duration_s(text) == seconds


@pytest.mark.parametrize(
    ("text", "fix"),
    [
        ("1:30", "1m30s or 1h30m"),
        ("1,500s", "decimal point"),
        ("5M", "months"),
        ("1m30", "1m30s"),
        ("1s1s", "5s"),
    ],
)
def test_an_ambiguous_duration_is_refused_with_its_line_and_the_fix(tmp_path, text, fix):
    with pytest.raises(ConfigError, match=rf"file\.yaml:2: duration: .*{fix}"):
        load_drill(saved(tmp_path, f"workload: append\nduration: {text}\n"))


def test_limits_are_read_as_typed(tmp_path):
    text = "workload: append\nchecks: {availability: 99.9%, lost_writes: '0', outage: 1m30s}\n"
    checks = load_drill(saved(tmp_path, text)).checks
    assert (checks["availability"], checks["lost_writes"], checks["outage"]) == (0.999, 0, 90)


def test_a_percentage_without_its_sign_is_refused_with_the_fix(tmp_path):
    with pytest.raises(ConfigError) as caught:
        load_drill(saved(tmp_path, "checks: {availability: 99.9}\n"))
    assert caught.value.hint == "if you mean a percentage, write 99.9%"


@pytest.mark.parametrize(
    ("written", "sync"), [("yes", "on"), ("ON", "on"), ("'true'", "on"), ("No", "off"), ("Quorum", "quorum")]
)
def test_sync_is_read_in_any_spelling(tmp_path, written, sync):
    assert load_cluster(saved(tmp_path, f"sync: {written}\n")).sync == sync
    assert load_cluster("patroni", [f"sync={written}"]).sync == sync


def test_a_number_may_be_quoted(tmp_path):
    spec = load_cluster(saved(tmp_path, "version: '16'\nnodes: '2'\n"))
    assert (spec.version, len(spec.nodes)) == (16, 2)


@pytest.mark.parametrize(
    ("default", "unit", "written", "value"),
    [
        (100, "ms", "1.5s", 1500),
        (100, "ms", "250", 250),
        (60.0, "s", "-1m30s", -90),
        (10, "%", "2.5%", 2.5),
        (0, "bytes", "4MiB", 4 << 20),
        (True, "", "No", False),
        (100, "ms", "10%", "10%"),
        ("all", "", "5432", "5432"),
    ],
)
def test_a_faults_parameter_is_converted_to_its_own_unit(default, unit, written, value):
    assert Param("amount", default, unit, "").parse(written) == value


@pytest.mark.parametrize(
    ("text", "suffix", "fix"),
    [
        ("```yaml\na: 1\n```\n", ".yaml", "Markdown"),
        ("a:\u00a01\nb: 2\n", ".yaml", "no-break space"),
        ("a:\n\u00a0\u00a0b: 2\n", ".yaml", "no-break space"),
        ("a:\n\tb: 2\n", ".yaml", "not tabs"),
        ("a = \u201cb\u201d\n", ".toml", "straight quotes"),
        ('{"a": 1,\n}', ".json", "remove the comma"),
        ('// note\n{"a": 1}', ".json", "does not allow comments"),
    ],
)
def test_paste_artifacts_are_rejected_with_a_fix(text, suffix, fix):
    with pytest.raises(ConfigError) as caught:
        parse_document(text, file="f", suffix=suffix)
    assert fix in str(caught.value.hint)


def test_merged_keys_yield_to_own_keys_and_earlier_parents_and_keep_their_lines():
    text = "a: &a\n  x: 1\n  y:\n    deep: 1\nb: &b {x: 2, z: 2, w: 2}\nc:\n  w: 3\n  <<: [*a, *b]\n"
    document = parse_document(text, file="f")
    assert document.data["c"] == {"x": 1, "y": {"deep": 1}, "z": 2, "w": 3}
    assert [document.place(("c", *path)).line for path in (("x",), ("y", "deep"), ("w",))] == [2, 4, 7]


def test_a_merge_of_anything_but_mappings_is_refused():
    with pytest.raises(ConfigError, match="f:2: << requires a mapping"):
        parse_document("a:\n  <<: defaults\n", file="f")


def test_merges_cannot_unfold_beyond_the_limit():
    levels = "".join(f"l{n}: &l{n} {{a: {{<<: *l{n - 1}}}, b: {{<<: *l{n - 1}}}}}\n" for n in range(1, 60))
    with pytest.raises(ConfigError, match="more than 20000 values"):
        parse_document(f"l0: &l0 {{a: 1}}\n{levels}", file="f")


@pytest.mark.parametrize(
    "line",
    [
        "name: {{ NODE }}",
        "nodes: '{{ .Values.replicas }}'",
        "sync: <%= @sync %>",
        "{% if tls %}\ntls: on\n{% endif %}",
        "{{- if .Values.tls }}\ntls: on\n{{- end }}",
    ],
)
def test_an_unfilled_template_is_named_with_its_line(tmp_path, line):
    with pytest.raises(ConfigError, match=r"file\.yaml:2: .*is an unrendered template") as caught:
        load_cluster(saved(tmp_path, f"system: patroni\n{line}\n"))
    assert "rendered file" in str(caught.value.hint)


def test_a_source_whose_lines_depend_on_a_template_is_refused(tmp_path):
    file = saved(
        tmp_path, "listen pg\n{% for h in hosts %}\n  server a a:5432\n{% endfor %}\n", "haproxy.cfg"
    )
    with pytest.raises(ConfigError, match=r"haproxy\.cfg:2: .*is an unrendered template"):
        Source.read(str(file))


def test_a_template_in_a_comment_or_inside_a_yaml_value_does_not_stop_reading(tmp_path):
    file = saved(tmp_path, "# {{ ansible_managed }}\nmotd: |\n  {% if a %}\nttl: 20\n")
    assert Source.read(str(file)).yaml().data["ttl"] == 20
