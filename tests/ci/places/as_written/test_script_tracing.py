"""Real shells run scripts with and without marks."""

from __future__ import annotations

import json
import os
import signal
import subprocess
from datetime import UTC, datetime
from pathlib import Path

import pytest

from outlast._internal.deployment.hosts import HostFile, StackHost
from outlast._internal.places.as_written.guest.script_watch import REPEATS_MAX, TRACE_LOG, ScriptWatch
from outlast._internal.places.as_written.sandbox import script_calls
from outlast._internal.places.as_written.sandbox.script_calls import TracedHost, read_calls
from outlast._internal.places.as_written.sandbox.script_marks import (
    SOURCES,
    MarkedScript,
    mark_scripts,
    marked_text,
)
from outlast._internal.results.history.scripts import TracedCall

PORTABLE = [
    'echo "$0" "$#" "$@" $-; shift; echo "$1"',
    "false; echo $?; (exit 3); echo $?; x=$(exit 4); echo $?; false; exit",
    "set -e; false && true; ! true; if false; then :; fi; { false && :; }; echo on; false; echo never",
    "set -e; if true; then false && :; fi; for x in 1; do ! :; done; f() { false; echo f; }; f || :; f; echo no",
    "set -euC; echo a; for x in 1 1; do :; done; echo $unset; echo never",
    "set -x; a=1; echo $a; f() { return 2; }; f; false",
    "set -e; trap 'echo bye $?' EXIT; sh -c 'exit 5'",
    "bye() { echo $?; exit 9; }; trap bye 0 TERM; false",
    "trap 'echo no' EXIT; trap - EXIT; exit 3",
    "trap 'echo caught' TERM; kill $$; echo on",
    "sh -c 'kill $PPID'; echo never",
    "x=$(kill $$); echo never",
    "exec sh -c 'test $$ = $0 && exit 6' $$",
    "exec 9>lock 3>&1 >out; flock 9; echo hidden; cat out >&3; ls /proc/self/fd >&3",
    "sh -c 'echo $$ >pid' & wait $!; test $! = $(cat pid)",
    "if true; then cat & wait; fi; read -r a; echo $a; cat",
    "cat <<A; cat <<-'B' | tr a b # it's\n$1 ) fi\nA\n\t$a '\n\tB\necho $(cat <<C\nc\nC\n)",
    'case $1 in (x|y) ;; one) echo "$(case a in a) echo ")";; esac)";; *) echo no\nesac',
    "for a do if :; then continue; fi done; while :; do { break; } done; echo done fi }",
    'echo a\\\n b \\; ${x:-"a b;"} "${x:-\'\'}" `echo \\`echo c\\`` $((1<<(2))) a#b $# &&\n echo d',
    "\n\nmissing-command\ncd /missing\nwhile read a; do :; done </missing\necho $? $LINENO",
    'pgrep -fc "$0"; n=$(pgrep -fc "$0"); f() { pgrep -fc "$0"; }; echo $n $(f); (pgrep -fc "$0"); cat /proc/$$/comm',
    "IFS=.1; PATH=; echo a; umask 077; cd /; echo b",
    "set -x; if ! false; then echo $?; fi; while false; do :; done; sh -c 'exit 4' || echo $?",
    "env | sort | cksum",
    "echo a; return 3; echo b",
]
BASH_ONLY = [
    "false | false || echo ${PIPESTATUS[*]}",
    "f() { false || echo $?; }; export -f f\nbash -c f",
    "false | true; echo ${PIPESTATUS[*]}; echo a b; echo $_",
    "set -E; trap 'echo $? $LINENO $BASH_COMMAND' ERR\nf() {\nfalse\n}\nf\n! true\nif :; then false; fi\nfalse",
    "a=(1 # one\n'2 3'); [[ ${a[1]} =~ ^(2|x)\\ 3$ && 1 < 2 ]] && ((1 > 0)) && echo $'a\\'b' ${BASH_REMATCH[1]}",
    "function f { echo $FUNCNAME; }; export -f f\nbash -c f",
    "while read a; do echo $a; done < <(echo a); cat <<<b |& cat; for ((i=0;i<2;i++)); do echo $i &>/dev/null; done",
    "exec {lock}>lock; flock $lock; echo a >&$lock; exec 200>b; flock 200; cat lock",
    "exec > >(cat) 2>&1; set -o pipefail; false | true",
]


class Bench:
    """One script, and the watcher of its marks."""

    def __init__(self, folder: Path, shell: str, body: str) -> None:
        self.folder = folder
        self.path = folder / "hook.sh"
        self.script = MarkedScript(str(self.path), f"#!/bin/{shell}\n{body}")
        self.path.write_text(self.script.text)
        self.path.chmod(0o700)
        self.records: list[str] = []
        self.started = datetime.now(UTC)
        (folder / "marks").mkdir()
        self.watch = ScriptWatch(self._keep, str(folder / "marks"))

    def _keep(self, record: str) -> None:
        self.records.append(f"{datetime.now(UTC):%F %T.%f} {record}\n")

    def mark(self) -> None:
        marked = marked_text(self.script, 7, str(self.folder / "marks"))
        assert marked != self.script.text
        self.path.write_text(marked)

    def behaviour(self, *launcher: str) -> tuple[int, bytes, bytes]:
        argv = [*launcher, str(self.path), "one", "two words"]
        done = subprocess.run(
            argv, input=b"a\nb\n", capture_output=True, cwd=self.folder, timeout=20, check=False
        )
        return done.returncode, done.stdout, done.stderr

    def trace(self, *arguments: str, times: int = 1) -> list[TracedCall]:
        self.mark()
        with self.watch:
            for _ in range(times):
                subprocess.run([self.path, *arguments], stderr=subprocess.DEVNULL, timeout=20, check=False)
            return self.calls()

    def calls(self) -> list[TracedCall]:
        for _ in range(3):
            self.watch.poll()
        (self.folder / "log").mkdir()
        (self.folder / f"log/{TRACE_LOG}.log").write_text("".join(self.records))
        (self.folder / SOURCES).write_text(json.dumps([self.script.to_document()]))
        return read_calls(
            TracedHost("db1", self.folder, {"pgbouncer": "pooler"}), self.started, ["known-Secret1"]
        )


@pytest.mark.parametrize(
    ("shell", "body"),
    [*(("sh", body) for body in PORTABLE), *(("bash", body) for body in PORTABLE + BASH_ONLY)],
)
def test_marks_do_not_change_what_a_script_does(tmp_path: Path, shell: str, body: str) -> None:
    bench = Bench(tmp_path, shell, body)
    launchers = [(), (shell, "-e")]
    expected = [bench.behaviour(*launcher) for launcher in launchers]
    bench.mark()
    assert [bench.behaviour(*launcher) for launcher in launchers] == expected


@pytest.mark.parametrize(
    "body",
    [
        'md5sum "$0"',
        "trap : DEBUG",
        "old=$(trap)",
        "set -v",
        "umask 277",
        "exec 10>a",
        "if a; then",
        "echo 'a",
    ],
)
def test_a_script_that_could_notice_marks_gets_none(body: str) -> None:
    assert marked_text(MarkedScript("/hook.sh", body), 7) == body


def test_only_scripts_that_a_shell_runs_get_marks() -> None:
    texts = {
        "/etc/a.conf": "restore_command = 'sh /etc/restore %f'\n",
        "/etc/restore": "cp a b\n",
        "/etc/hook.sh": "#!/usr/bin/env bash\n. /etc/library.sh\nexec 7>lock\n",
        "/etc/library.sh": "#!/bin/sh\nAPI_TOKEN=swordfish\n",
        "/etc/hook.py": "#!/usr/bin/python3\npass\n",
    }
    host = StackHost("db1", (), "eth0", {path: HostFile(text.encode(), path) for path, text in texts.items()})
    scripts = mark_scripts(host)
    assert scripts[1].secrets == ("swordfish", r"\s\w\o\r\d\f\i\s\h")
    assert {script.path: script.is_probe for script in scripts} == {
        "/etc/restore": True,
        "/etc/hook.sh": False,
    }
    assert "7>>" not in host.text("/etc/hook.sh")


@pytest.mark.parametrize("shell", ["sh", "bash"])
@pytest.mark.parametrize(
    ("body", "exit_code", "failures"),
    [
        ("set -e\ntrue\nls /missing\ntrue", 2, [(4, 2, True)]),
        ("missing-command\ntrue", 0, [(2, 127, False)]),
        ("false\nif true; then\ntrue\nfi\nexit 0", 0, [(2, 1, False)]),
        ("f() {\ntrue\n}\nfalse\nf", 0, [(5, 1, False)]),
        ("set -e\nf() {\nfalse\n}\ntrap 'true' EXIT\nf", 1, [(4, 1, True)]),
        ("ls /missing\nif [ $? != 0 ]; then\nexit 1\nfi", 1, [(2, 2, True)]),
        ("if ! ls /missing; then\nexit 1\nfi", 1, [(2, 2, True)]),
        ("if missing-command; then\nexit 1\nfi", 0, [(2, 127, False)]),
        ("false || true\nexit 3", 3, [(2, 1, False), (3, 3, True)]),
        ("for a in false true; do\n$a\ndone", 0, []),
        ("exec false", None, []),
    ],
)
def test_the_record_names_the_line_that_failed(
    tmp_path: Path, shell: str, body: str, exit_code: int | None, failures: list[tuple[int, int, bool]]
) -> None:
    (call,) = Bench(tmp_path, shell, body).trace("on_start", "", "10.0.0.1")
    assert (call.arguments, call.exit_code) == (("on_start", "", "10.0.0.1"), exit_code)
    assert [(step.line, step.exit_code, step.is_fatal) for step in call.steps] == failures


@pytest.mark.parametrize("shell", ["sh", "bash"])
def test_a_script_that_is_killed_names_its_line_and_what_it_stopped(
    tmp_path: Path, shell: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(script_calls, "SLOW_S", 0)
    bench = Bench(tmp_path, shell, "\nsh -c 'echo; exec sleep 60'\ntrue")
    bench.mark()
    with (
        bench.watch,
        subprocess.Popen([bench.path], stdout=subprocess.PIPE, start_new_session=True) as process,
    ):
        assert process.stdout
        process.stdout.readline()
        bench.watch.note_unit([process.pid], "pooler", is_stopped=True)
        bench.watch.poll()
        process.terminate()
        assert process.wait(20) == -signal.SIGTERM
        os.killpg(process.pid, signal.SIGKILL)
        (call,) = bench.calls()
    assert call.exit_code is None
    assert {(step.line, step.stopped_program, step.is_unfinished) for step in call.steps} == {
        (3, "pgbouncer", False),
        (3, "", True),
    }


def test_the_record_has_source_and_error_output_but_no_secret(tmp_path: Path) -> None:
    body = 'set -x\nPGPASSWORD=$1\nTOKEN=tok-93hfA\nls "/$1/$2/$3/$TOKEN"\nPGPASSWORD=tiger false'
    (call,) = Bench(tmp_path, "bash", body).trace("swordfish", "x9!Kq2zz", "known-Secret1")
    assert call.steps[0].text == 'ls "/$1/$2/$3/$TOKEN"'
    assert call.steps[0].error_output[0].startswith("ls: ")
    for secret in ("swordfish", "x9!Kq2zz", "known-Secret1", "tok-93hfA", "tiger"):
        assert secret not in json.dumps(call.to_document())


def test_a_frequent_script_leaves_a_small_record_and_no_marks(tmp_path: Path) -> None:
    bench = Bench(tmp_path, "sh", "false")
    assert len(bench.trace(times=30)) == 1
    assert len(bench.records) <= 2 * REPEATS_MAX
    assert not any(path.is_file() for path in (tmp_path / "marks").iterdir())


def test_a_script_that_waits_for_ever_names_its_loop(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(script_calls, "SLOW_S", 1.0)
    bench = Bench(tmp_path, "sh", "\nuntil [ -e ready ]; do\n  echo; sleep 0.05\ndone")
    bench.mark()
    with bench.watch, subprocess.Popen([bench.path], stdout=subprocess.PIPE, cwd=tmp_path) as process:
        for _ in range(25):
            process.stdout.readline()
            bench.watch.poll()
        process.kill()
        process.wait(20)
        (call,) = bench.calls()
    assert [(step.text[:5], step.is_unfinished) for step in call.steps] == [("until", True)]
