"""The options and behaviour that all commands share."""

from __future__ import annotations

import json
import re
import shlex
from pathlib import Path

import click
import pytest

from outlast._internal.base.errors import ConfigError
from outlast._internal.drill.faults.registry import fault
from outlast._internal.frontends.cli.conventions import _NAMED, Name
from outlast._internal.frontends.cli.examples import EXAMPLES
from outlast._internal.frontends.cli.help_text import HelpContext
from outlast._internal.frontends.cli.main import COMMANDS, outlast_command, run
from outlast._internal.frontends.cli.options import RunOptions
from outlast._internal.frontends.cli.output import MANNER


@pytest.fixture(autouse=True)
def nothing_configured(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    monkeypatch.setenv("OUTLAST_STATE", str(tmp_path / "state"))
    monkeypatch.setattr(MANNER, "quiet", False)
    monkeypatch.setattr(MANNER, "as_json", False)


def command(name: str) -> click.Command:
    found = outlast_command.get_command(click.Context(outlast_command), name)
    assert found is not None
    return found


@pytest.mark.parametrize("name", COMMANDS)
def test_every_command_has_two_examples_with_options_that_it_has(name: str) -> None:
    found = command(name)
    for example in EXAMPLES[name]:
        first, *words = shlex.split(example)
        assert first == name and f"outlast {example}" in str(found.epilog)
        if not isinstance(found, click.Group):
            found.make_parser(click.Context(found)).parse_args(words)


def help_of(name: str) -> str:
    return command(name).get_help(HelpContext(command(name), info_name=name, terminal_width=80))


@pytest.mark.parametrize("name", COMMANDS)
def test_help_has_no_docstring_markup(name: str) -> None:
    assert "``" not in help_of(name)


def test_the_help_of_assess_has_each_option_once_and_the_objectives_first() -> None:
    listed = re.findall(r"(?m)^  (?:-\w, )?(--[\w-]+)", help_of("assess").partition("options:")[2])
    options = [param for param in command("assess").params if isinstance(param, click.Option)]
    visible = [option.opts[0] for option in options if not option.hidden]
    assert listed[:2] == ["--rto", "--rpo"]
    assert sorted(listed) == sorted([*visible, "--help"])


def test_the_help_of_bench_hides_the_developers_options() -> None:
    assert not re.search("--corpus|--case|--harm|--resume", help_of("bench"))


@pytest.mark.parametrize("name", COMMANDS)
def test_help_breaks_no_word_at_80_columns(name: str) -> None:
    def words(columns: int) -> list[str]:
        context = HelpContext(command(name), info_name=name, terminal_width=columns)
        return sorted(command(name).get_help(context).split())

    assert words(80) == words(2000)


def test_a_wrong_command_names_the_closest(capsys: pytest.CaptureFixture[str]) -> None:
    assert run(["swichover"]) == 64
    assert "did you mean 'switchover'?" in capsys.readouterr().err


def test_an_option_is_set_by_a_variable_or_the_configuration_file(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv("OUTLAST_LS_JSON", "1")
    assert run(["ls", "presets"]) == 0
    assert "patroni" in json.dumps(json.loads(capsys.readouterr().out))
    monkeypatch.delenv("OUTLAST_LS_JSON")
    file = tmp_path / "outlast" / "config.toml"
    file.parent.mkdir()
    file.write_text("[ls]\njson = true\n")
    assert run(["ls", "presets"]) == 0
    assert json.loads(capsys.readouterr().out)
    for text, words in (("[lss]\n", "lss"), ("[ls]\njsn = true\n", "ls.jsn"), ("[ls", "config.toml")):
        file.write_text(text)
        assert run(["ls", "presets"]) == 64
        assert words in capsys.readouterr().err


def test_quiet_keeps_errors_and_json_logs_have_one_document_per_line(
    capsys: pytest.CaptureFixture[str],
) -> None:
    assert run(["-q", "--log-format", "json", "status", "--lab", "nosuch"]) == 64
    lines = [json.loads(line) for line in capsys.readouterr().err.splitlines()]
    assert [line["level"] for line in lines] == ["error", "hint"]
    assert lines[0]["message"] == "lab nosuch does not exist"


def test_a_shell_completes_names() -> None:
    drill = command("drill")
    names = next(param for param in drill.params if param.name == "names")
    assert isinstance(names.type, Name)
    found = names.shell_complete(click.Context(drill), "primary-p")
    assert {item.value for item in found} == {"primary-partition", "primary-pause", "primary-power-off"}


@pytest.mark.parametrize(("name", "parameter"), [key for key in _NAMED if key[0]])
def test_each_parameter_with_completion_exists(name: str, parameter: str) -> None:
    assert parameter in [param.name for param in command(name).params if isinstance(param.type, Name)]


def test_output_options_may_follow_the_command(capsys: pytest.CaptureFixture[str]) -> None:
    assert run(["status", "--lab", "nosuch", "-q", "--log-format", "json"]) == 64
    assert json.loads(capsys.readouterr().err.splitlines()[0])["level"] == "error"
    assert run(["status", "--lab", "nosuch", "-v"]) == 64
    assert MANNER.verbose
    assert "Traceback" not in capsys.readouterr().err


@pytest.mark.parametrize("name", ["drill", "suite", "chaos", "soak"])
def test_commands_that_run_something_share_their_options(name: str) -> None:
    options = {word for param in command(name).params for word in param.opts}
    assert options >= {"--lab", "--duration", "--junit", "--keep", "--system", "--set", "--seed", "--runtime"}


def test_a_run_is_repeated_with_the_options_that_were_typed() -> None:
    options = RunOptions(7, profile="fast", runtime="docker", sets=("sync=off",))
    assert shlex.join(options.words()) == "--profile fast --runtime docker --set sync=off --seed 7"


def test_validate_takes_settings(capsys: pytest.CaptureFixture[str]) -> None:
    assert run(["validate", "primary-power-off", "--set", "nodes=5", "--set", "duration=50s"]) == 0
    assert "in 50 s" in capsys.readouterr().out
    assert run(["validate", "patroni", "--set", "patroni.ttl=20"]) == 64
    assert "loop_wait" in capsys.readouterr().err


def test_a_mistyped_fault_names_the_closest() -> None:
    with pytest.raises(ConfigError) as refusal:
        fault("proces_kil")
    assert refusal.value.hint == "did you mean 'process_kill'?"


def test_clean_removes_runs_and_nothing_that_was_not_asked_for(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv("OUTLAST_CACHE", str(tmp_path / "cache"))
    for kept in (tmp_path / "state" / "runs" / "one", tmp_path / "cache" / "seeds"):
        kept.mkdir(parents=True)
        (kept / "file").write_text("x" * 100)
    assert run(["clean", "--json"]) == 0
    sizes = {kept["what"]: kept["bytes"] for kept in json.loads(capsys.readouterr().out)["kept"]}
    assert sizes == {"stored runs": 100, "cache": 100}
    assert run(["clean", "--runs", "--older-than", "1h"]) == 0
    assert (tmp_path / "state" / "runs" / "one").exists()
    assert run(["clean", "--runs"]) == 0
    assert not (tmp_path / "state" / "runs" / "one").exists() and (tmp_path / "cache" / "seeds").exists()
