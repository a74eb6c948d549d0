"""Text for the user's program stays as it was typed, although YAML would read it as a number or a boolean."""

import json

import pytest
from program import outlast_in_process

from outlast._internal.assess.planning import program as planning
from outlast._internal.base.config import load_drill, to_document
from outlast._internal.base.config.overrides import parse_override
from outlast._internal.base.config.writing import written_drill
from outlast._internal.postgres.application.settings import COMMAND, ProgramSettings

TYPED = [
    *("0123", "1.10", "1e3", "12345e678", "0x10", "0o17", "+49", ".5", ".inf", "1_000", "9" * 50),
    *("yes", "on", "True", "FALSE", "null", "~", "12:30", "2024-01-02"),
]
PROGRAM = """\
argv: [echo, WORDS]
setup: [[echo, WORDS]]
processes: {worker: [echo, WORDS]}
sidecars: {cache: [echo, WORDS], queue: {argv: [echo, WORDS], port: 6379}}
env: {FIELDS}
login: {url: "http://localhost/in", form: {FIELDS}}
http:
  - {url: "http://localhost/a", form: {many: [WORDS]}, headers: {FIELDS}, status: 201}
"""


@pytest.fixture
def planned(tmp_path, monkeypatch):
    """Return a function that plans the assessment of an outlast.yaml, and returns the program's drill."""
    monkeypatch.chdir(tmp_path)
    drills = []
    monkeypatch.setattr(planning, "env_file_warnings", lambda drill: drills.append(drill) or [])

    def plan(text):
        (tmp_path / "outlast.yaml").write_text(text)
        done = outlast_in_process("assess", "outlast.yaml", "--dry-run")
        assert done.code == 0, done.err
        return drills[-1]

    return plan


def settings_of(drill):
    return ProgramSettings.read("command", COMMAND, drill.workload["command"].params)


def stored_forms(drill, directory):
    """Return a drill as it comes back from a stored assessment, and from a file that Outlast writes for users."""
    (directory / "stored.yaml").write_text(json.dumps(to_document(drill)))
    (directory / "written.yaml").write_text(written_drill(drill, None))
    return [load_drill(str(directory / name)) for name in ("stored.yaml", "written.yaml")]


def test_values_of_outlast_yaml_reach_the_drill_and_its_stored_copies(planned, tmp_path):
    words = ", ".join(TYPED)
    fields = ", ".join(f"V{index}: {value}" for index, value in enumerate(TYPED))
    drill = planned(PROGRAM.replace("FIELDS", fields).replace("WORDS", words))
    named = {f"V{index}": value for index, value in enumerate(TYPED)}

    for settings in map(settings_of, (drill, *stored_forms(drill, tmp_path))):
        assert [list(argv) for argv in settings.commands] == [["echo", *TYPED]] * 5
        assert settings.env == named | {"PATH": "$PATH"}
        assert settings.login[0].form == {name: [value] for name, value in named.items()}
        assert (settings.http[0].form, settings.http[0].headers) == ({"many": TYPED}, named)
        assert (settings.sidecars["queue"].port, settings.http[0].status) == (6379, [201])


def test_an_alias_is_text_or_a_number_according_to_its_place(planned):
    text = "argv: sleep 1\nenv: &shared {PORT: &port 06379, EMPTY: }\nsidecars: {a: {argv: sleep 1, port: *port}}\n"
    settings = settings_of(planned(text + "http: {url: 'http://localhost/', form: {<<: *shared}}\n"))
    assert (settings.env["PORT"], settings.sidecars["a"].port) == ("06379", 6379)
    assert settings.http[0].form == {"PORT": ["06379"], "EMPTY": [""]}


def test_a_json_body_keeps_its_types_except_for_numbers_that_json_cannot_spell(planned, tmp_path):
    body = "{zip: 01234, phone: +4930, count: 10, price: 1.5, gift: true, items: [{note: '', size: null}]}"
    drill = planned(f"argv: sleep 1\nhttp: [{{url: 'http://localhost/', body: {body}}}]\n")
    sent = {"zip": "01234", "phone": "+4930", "count": 10, "price": 1.5, "gift": True}
    for settings in map(settings_of, (drill, *stored_forms(drill, tmp_path))):
        assert settings.http[0].body == sent | {"items": [{"note": "", "size": None}]}


@pytest.mark.parametrize("typed", [*TYPED, ""])
def test_a_value_on_the_command_line_stays_as_typed(typed):
    assert parse_override(f"workload.command.env.NAME={typed}").value == typed
    assert parse_override(f"workload.pgbench.define={{scale: {typed}}}").value == {"scale": typed}


def test_a_drill_file_keeps_its_values_too(tmp_path):
    (tmp_path / "drill.yaml").write_text("workload:\n  command: {argv: [sleep, 010], env: {PIN: 0123}}\n")
    settings = settings_of(load_drill(str(tmp_path / "drill.yaml")))
    assert (list(settings.argv), settings.env) == (["sleep", "010"], {"PIN": "0123"})
