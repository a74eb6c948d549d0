"""One table of secrets passes through every output, and one table of ordinary lines survives it."""

import base64
import json
import os
import random
import subprocess
import sys
import textwrap
import time
from pathlib import Path
from types import SimpleNamespace

import pytest
from pages import partition_history
from program import outlast_in_process
from reports import run_of
from secret_samples import ORDINARY, ORDINARY_IN_LOGS, SECRET, WITH_SECRET, WITH_SECRET_IN_FILES
from sound_files import PATRONI, edited, write

from outlast._internal.base.config import load_cluster
from outlast._internal.base.config.document import parse_document
from outlast._internal.base.config.importers.base import without_secrets
from outlast._internal.base.private_files import write_private
from outlast._internal.base.secrets import hide, redacted, redacted_arguments, redacted_log, redacted_value
from outlast._internal.deployment.collect.passwords import Passwords
from outlast._internal.deployment.log_text import clean
from outlast._internal.drill.run import node_logs, stored_configuration
from outlast._internal.drill.workloads import WorkerConfig
from outlast._internal.experiments.campaigns.outcome import RunEnd, row
from outlast._internal.experiments.campaigns.workers import WorkerExecutor
from outlast._internal.frontends.cli.experiments import campaigns
from outlast._internal.lab.clusters.early_exit import excerpt
from outlast._internal.postgres.application.process_names import ProcessNames
from outlast._internal.postgres.clients.own_program import ProgramWorker
from outlast._internal.postgres.editing.diff import holds_secret
from outlast._internal.results.history.store import RunDocument, save_run


def collected(line: str) -> str:
    file = ("/etc/shop.conf", f"[shop]\n{line}\n")
    return Passwords([file]).replaced(*file).splitlines()[1]


def file_error(line: str) -> str:
    document = parse_document(json.dumps({"a": line}), file="a.json")
    return document.error(line, ("a",)).message.removeprefix("a.json:1: a: ")


OUTPUTS = {
    "stored log": lambda line: redacted_log(f"İİİİ\r\n{line}\r\nlast", ()).splitlines()[1],
    "remote log": clean,
    "stored configuration": lambda line: redacted(f"[shop]\n{line}").splitlines()[1],
    "stored setting": lambda line: redacted_value({"note": [line]})["note"][0],
    "printed command": lambda line: redacted_arguments(["--set", f"note={line}"])[1].removeprefix("note="),
    "campaign row": lambda line: row("", 0, 0, 1, RunEnd(70, {"error": {"message": line}})).reason,
    "import note": without_secrets,
    "collected file": collected,
    "start error": lambda line: excerpt(line, ())[0],
    "file error": file_error,
}


def stored_in(directory: Path) -> str:
    return "\n".join(path.read_text(errors="replace") for path in directory.rglob("*") if path.is_file())


def leaks(text: str) -> list[str]:
    return [line for line in text.splitlines() if SECRET in line]


@pytest.mark.parametrize("output", OUTPUTS)
def test_no_output_shows_a_secret(output):
    lines = WITH_SECRET_IN_FILES if output == "collected file" else WITH_SECRET
    assert [line for line in lines if SECRET in OUTPUTS[output](line)] == []


@pytest.mark.parametrize("output", OUTPUTS)
def test_every_output_keeps_ordinary_lines(output):
    lines = ORDINARY if output == "collected file" else ORDINARY + ORDINARY_IN_LOGS
    assert list(map(OUTPUTS[output], lines)) == lines


def test_a_diff_omits_every_line_with_a_secret():
    assert [line for line in WITH_SECRET if not holds_secret(line)] == []


@pytest.mark.parametrize(
    ("form", "secret"),
    [
        ("host=a password=§ user=b", "123"),
        ("host=a password=§ user=b", "/etc/a"),
        ("a:\n  password: §\n  user: b", "two words"),
        ("- name: PGPASSWORD\n  value: §\n", "zebra"),
        ("ALTER ROLE app PASSWORD\n\t'§';", "zebra"),
        ("cut short: password=§\nnext", "'two wor"),
        ("\x1b[36mpassword\x1b[0m=\x1b[35m§ a=b", "zebra"),
        ("a\n§\nb", "-----BEGIN PRIVATE KEY-----\nAAAA\nBBBB\n-----END PRIVATE KEY-----"),
        ("[global]\rrepo1-cipher-pass=§\rrepo1-path=/a\r", "two words"),
        ("| db.password | § | file |", "two wo|rds"),
        ("| password | § |", "zebra"),
        ("INFO: db.password\t§", "zebra"),
        ("pool - password......§\nport......5432", "X"),
        (
            " name | password | port\n------+----------+---\n app  | §    | 1\n web  | §    | 2\n(2 rows)",
            "zebra",
        ),
        ("Host=a;Password=§;User ID=b", "two words"),
        ("Login(password=§, user=b) was refused", "two words"),
        ("{Host:a Password:§ User:b}", "two words"),
        ("INFO: host=a password=§ was refused", "zebra"),
        (r'{"log":"\"app\" \"§\"\n","stream":"stdout"}', r"zebr\u00e4"),
        pytest.param("sent token=§\nnext", "x" * 10_000, id="long"),
    ],
)
def test_all_of_an_unusual_secret_is_hidden(form, secret):
    assert hide(form.replace("§", secret), mark="§") == form


@pytest.mark.parametrize("form", ["sshpass -p § ssh", "env PGPASSWORD=§ psql", "notify --token § --port 1"])
def test_all_of_a_secret_argument_is_hidden(form):
    arguments = [word.replace("§", "it's (a) $ecret") for word in form.split()]
    assert redacted_arguments(arguments) == form.replace("§", "REDACTED").split()


@pytest.mark.parametrize(
    "piece",
    [
        "password=",
        "token: a, ",
        "://a:",
        "eyJ-",
        "a",
        " ",
        '"',
        "user \n",
        '\\""%25',
        ";pwd=a b",
        "a pwd | ",
        "pwd... ",
        ".",
    ],
)
def test_the_search_takes_linear_time(piece):
    def cpu_s(chars: int) -> float:
        start = time.thread_time()
        hide("password @ -p " + piece * (chars // len(piece)))
        return time.thread_time() - start

    allowed_s = 30 * cpu_s(5_000) + 0.1
    assert cpu_s(50_000) < allowed_s


def test_a_collected_file_with_cr_line_ends_loses_only_its_secret():
    file = ("/etc/pgbackrest.conf", f"[global]\rrepo1-cipher-pass=two {SECRET}\rrepo1-path=/a\r")
    section, secret, *rest = Passwords([file]).replaced(*file).split("\r")
    assert SECRET not in secret
    assert [section, *rest] == ["[global]", "repo1-path=/a", ""]


@pytest.mark.parametrize("prefix", ["", "db1  | ", "start.sh[71]: "])
@pytest.mark.parametrize("width", [64, 70])
def test_the_body_of_a_key_is_hidden_line_by_line(prefix, width):
    body = base64.b64encode(random.Random(1).randbytes(1217)).decode()
    assert {clean(prefix + line) for line in textwrap.wrap(body, width)} == {f"{prefix}…"}


@pytest.mark.parametrize(
    "command",
    [
        "drill switchover --set password:§",
        "assess postgres://app:§@127.0.0.1:1/shop --review-only",
        "import a.yml --nodes password=§",
    ],
)
def test_an_error_does_not_repeat_a_secret_argument(command):
    done = outlast_in_process(*command.replace("§", SECRET).split(), "-v", "--json")
    assert done.code == 64
    assert "REDACTED" in done.err
    assert SECRET not in done.out + done.err


def test_help_does_not_import_the_detector():
    code = "import sys; from outlast._internal.frontends.cli.main import run; run(['--help']); print(*sys.modules)"
    output = subprocess.check_output([sys.executable, "-c", code], text=True, timeout=60)
    assert "Usage: outlast" in output
    assert "outlast._internal.base.secrets" not in output


def test_a_stored_run_has_no_secret(tmp_path, monkeypatch):
    log, run, spec = tmp_path / "a.conf", tmp_path / "run", load_cluster("patroni")
    log.write_text("\n".join(WITH_SECRET + ORDINARY))
    monkeypatch.setattr(node_logs, "log_files", lambda *_: {"server": log})
    monkeypatch.setattr(stored_configuration, "service_of", lambda *_: None)
    lab = SimpleNamespace(hosts={spec.nodes[0].name: SimpleNamespace(folder=tmp_path)})
    cluster = SimpleNamespace(
        spec=spec, lab=lab, credentials=SimpleNamespace(passwords={}), config_file_patterns=["*.conf"]
    )
    document = RunDocument("d", "patroni", "fast", 1, "", "", "pass", drill={"notes": WITH_SECRET})
    save_run(run, partition_history(), stored_configuration.without_secrets(document))
    node_logs.store_logs(cluster, run)
    assert leaks(stored_in(run)) == []
    assert "\n".join(ORDINARY) in stored_in(run / "logs")
    assert "\n".join(ORDINARY) in stored_in(run / "config")


def test_the_errors_of_a_program_are_recorded_without_secrets(tmp_path, monkeypatch):
    monkeypatch.setenv("SHOP_TOKEN", "Madeup-variable")
    lines = [f"invoke 1\nfail 1 28P01 password={SECRET}", f"error: postgres://app:{SECRET}@db1"]
    (tmp_path / "lines").write_text("\n".join([*lines, ""]))
    argv = ("sh", "-c", "cat lines; echo refused $1 and $SHOP_TOKEN; exit 1", "--api-key", "Madeup-argument")
    ops = tmp_path / "ops"
    ProgramWorker(WorkerConfig("load", str(ops), "", 1, "command", argv=argv, folder=str(tmp_path))).run()
    stored = stored_in(ops)
    assert leaks(stored) == []
    assert "28P01 password=REDACTED" in stored
    assert "refused REDACTED and REDACTED" in stored


def test_an_import_has_no_secret(tmp_path):
    lines = [f"shop.note{number}: {json.dumps(line)}" for number, line in enumerate([*WITH_SECRET, "north"])]
    files = edited(PATRONI, "log_directory: /var/log/postgresql", "\n    ".join(lines))
    done = outlast_in_process("import", "-v", "--json", write(tmp_path, files))
    assert SECRET not in done.out + done.err
    assert done.json["cluster"]["postgresql"]["parameters"][f"shop.note{len(WITH_SECRET)}"] == "north"


@pytest.fixture
def started(tmp_path, monkeypatch) -> list[list[str]]:
    """The arguments of the runs that campaigns have started. Each run passes at once."""
    commands = []

    async def run(_executor, arguments):
        commands.append(arguments)
        return RunEnd(0, run_of("x", "pass").to_document())

    monkeypatch.setenv("OUTLAST_STATE", str(tmp_path))
    monkeypatch.setattr(WorkerExecutor, "_run_process", run)
    return commands


def test_a_campaign_uses_its_secrets_and_stores_none(tmp_path, started):
    quoted = ["'" + line.replace("'", "''") + "'" for line in WITH_SECRET]
    settings = [f"environment.NOTE{number}={value}" for number, value in enumerate(quoted)]
    done = outlast_in_process("campaign", "switchover", "--runs=1", *(f"--set={text}" for text in settings))
    assert done.code == 0, done.err
    assert set(settings) <= set(started[0])
    assert leaks(stored_in(tmp_path) + done.out + done.err) == []
    assert "environment.NOTE0=" in stored_in(tmp_path)


@pytest.mark.parametrize("is_redacted", [True, False], ids=["this release", "earlier release"])
def test_a_campaign_resumes_with_its_real_secrets(tmp_path, monkeypatch, started, is_redacted):
    fixed, varied = f"environment.API_TOKEN={SECRET}", f"environment.BACKUP_PASSWORD={SECRET}"
    command = ["campaign", "switchover", "--json", "--set", f"{varied}a,{SECRET}b", "--set"]
    with monkeypatch.context() as patch:
        if not is_redacted:
            patch.setattr(campaigns, "stored_plan", lambda plan: plan)
        outlast_in_process(*command, fixed, "--runs=1")
    assert outlast_in_process(*command, f"{fixed}other", "--resume").code == 64
    done = outlast_in_process(*command, fixed, "--runs=2", "--resume")
    secrets = [[word for word in arguments if SECRET in word] for arguments in started]
    assert secrets == [[fixed, f"{varied}a"], [fixed, f"{varied}b"]] * 2
    assert len(done.json["cells"]) == 2
    assert (SECRET not in stored_in(tmp_path) + done.out + done.err) == is_redacted


def test_an_export_makes_an_existing_env_file_private(tmp_path):
    file = tmp_path / ".env"
    file.write_text("TZ=UTC\n")
    file.chmod(0o644)
    outlast_in_process("export", "compose", "patroni", "-o", str(tmp_path))
    assert "TZ=UTC" in file.read_text() and "PASSWORD=" in file.read_text()
    assert file.stat().st_mode & 0o777 == 0o600


def test_a_file_that_cannot_be_made_private_is_unchanged(tmp_path, monkeypatch):
    def refuse(*_):
        raise PermissionError

    file = tmp_path / ".env"
    file.write_text("TZ=UTC\n")
    monkeypatch.setattr(os, "fchmod", refuse)
    with pytest.raises(PermissionError):
        write_private(file, SECRET)
    assert file.read_text() == "TZ=UTC\n"


def test_process_names_have_no_arguments_and_still_differ_by_role(tmp_path):
    (tmp_path / "shop.py").write_text("print(input(), flush=True); input()")
    (tmp_path / SECRET).touch()
    names, python = ProcessNames(), Path(sys.executable).name

    def name_of(*command: str) -> str:
        with subprocess.Popen(
            command, cwd=tmp_path, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0
        ) as child:
            child.stdin.write(b"started\n")
            child.stdout.readline()
            name = names.of(child.pid)
            child.kill()
        return name

    assert name_of(sys.executable, "shop.py", SECRET) == f"{python} shop.py"
    assert name_of(sys.executable, "shop.py", "worker") == f"{python} shop.py #2"
    assert name_of(sys.executable, "shop.py", SECRET) == f"{python} shop.py"
    assert name_of(sys.executable, "-m", "shop", SECRET) == f"{python} -m shop"
    assert name_of("cat", SECRET, "-") == "cat"


def test_the_checksum_of_a_clusters_files_is_kept_but_a_digest_login_is_hidden() -> None:
    cluster = {"stack": {"digest": "7231be43"}}
    assert redacted_value(cluster) == cluster
    assert redacted_value({"digest": "patroni:7231be43"}) == {"digest": "REDACTED"}


@pytest.mark.parametrize("line", WITH_SECRET)
def test_a_secret_is_also_hidden_after_the_timestamp_of_a_log(line):
    assert SECRET not in hide(f"2026-01-02 03:04:10.250 {line}\n")
