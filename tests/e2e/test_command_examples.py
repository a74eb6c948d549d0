"""The examples in each command's help, and so on its page of the reference, run as they are written."""

from __future__ import annotations

import shlex
import shutil
import signal
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest
from daemon import need_daemon
from lab_ssh import start_with_ssh
from program import command, outlast
from skips import needs
from waiting import until

from outlast.cli.examples import EXAMPLES
from outlast.clusters import lookup
from outlast.pace import scaled

SAMPLES = Path(__file__).parents[2] / "examples"

# A step is a command's name for both of its examples, or NAME:1 or NAME:2 for one of them.
SESSIONS = {
    "offline": "ls show learn:1 doctor:1 examples validate dashboards:1 import clean serve:2",
    "operate": "up:2 credentials psql exec logs status:1 doctor:2 export:2 notify:1 set switchover:2 failover:2 "
    "switchover:1 restart:2 add-node:2 pause:1 resume:1 pause:2 resume:2 down:1",
    "repair": "up:2 stop:1 start:1 reseed:1 maintenance inject:2 heal backup:1 backups restore:1 remove-node:1 "
    "load:1 report check:1 export:1 down:2",
    "drills": "drill:1 suite:2 chaos:2 matrix:1",
    "assess": "assess:2",
    "soak": "soak:2",
    "campaign": "campaign:1",
    "bench": "bench:1",
    "attach": "attach:1 detach:2",
    "collect": "collect:1",
    "image": "image:1",
    "install": "install:1",
    "search": "search:1",
    "shrink": "shrink:1",
    "tune": "tune:1",
}

SHORTER = {
    "assess": "--budget 8m --no-simulate --set patroni.failsafe_mode=true",
    "load": "--duration 3",
    "soak": "--duration 60 --failover-interval 30",
    "campaign": "--runs 1",
    "chaos": "--profile fast --duration 40s",
    "search": "--runs 1",
    "shrink": "--fails 1 --of 1 --runs 1",
    "tune": "--set patroni.ttl=20 --within 8",
}
UNTIL_INTERRUPTED = ("serve", "notify", "logs -f", "status --watch")


def examples(session: str) -> Iterator[str]:
    for name, _, number in (step.partition(":") for step in SESSIONS[session].split()):
        yield from [EXAMPLES[name][int(number) - 1]] if number else EXAMPLES[name]


def interrupt_once_it_prints(words: list[str], log: Path) -> None:
    with log.open("w") as file, subprocess.Popen(command(*words), stdout=file, stderr=file) as running:
        try:
            until(log.read_text, "its first output", 60)
            running.send_signal(signal.SIGINT)
            assert running.wait(scaled(30)) in (0, 130), log.read_text()
        finally:
            running.kill()


def prepare(session: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """Provide what the examples of a session take for granted."""
    if session == "image":
        need_daemon()
    elif session == "install":  # a build in the shared cache would change which version other tests run
        monkeypatch.setenv("OUTLAST_CACHE", str(Path("cache").resolve()))
    elif session == "collect":
        start_with_ssh(Path.cwd(), monkeypatch)
    elif session == "shrink":
        lossy = ("--system=streaming", "--profile=fast", "--duration=15s", "--set=sync=off")
        assert outlast("drill", "primary-partition", *lossy, timeout_s=200).code == 1
    elif session == "attach":  # db1 and db2, with a user monitor
        assert outlast("up", "streaming", "--name=theirs", "--set=nodes=2", "--set=user=monitor").code == 0
        theirs = lookup.attach("theirs")
        ports = [str(theirs.lab.published[node.name].port) for node in theirs.spec.nodes]
        monkeypatch.setenv("PGPASSFILE", str(theirs.credentials.passfile))
        place = f"host=127.0.0.1,127.0.0.1 port={','.join(ports)} dbname=postgres"
        example = EXAMPLES["attach"][0].replace("host=db1,db2", place)
        monkeypatch.setitem(EXAMPLES, "attach", (f"{example} --name staging", ""))


@pytest.mark.slow
@pytest.mark.lab
@pytest.mark.timeout(1800)
@needs("pgbackrest", "prometheus")
@pytest.mark.parametrize("session", SESSIONS)
def test_the_examples_succeed(session: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    listed = {line.split()[0] for name in SESSIONS for line in examples(name)}
    assert listed == set(EXAMPLES), "add an example of each command to SESSIONS"
    shutil.copytree(SAMPLES / "imports/compose", tmp_path, dirs_exist_ok=True)
    shutil.copy(SAMPLES / "drill.yaml", tmp_path)
    (tmp_path / "cluster.yaml").write_text(
        "{system: patroni, nodes: 3, sync: off, profile: fast, backup: on}"
    )
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("OUTLAST_STATE", str(tmp_path / "state"))
    failed = []
    try:
        prepare(session, monkeypatch)
        for line in examples(session):
            run = max((tmp_path / "state/runs").glob("*"), default="")
            words = shlex.split(f"{line.replace('RUN', str(run))} {SHORTER.get(line.split()[0], '')}")
            if line.startswith(UNTIL_INTERRUPTED):
                interrupt_once_it_prints(words, tmp_path / "output")
            elif (done := outlast(*words, timeout_s=600)).code:
                failed.append(f"{line}: exit {done.code}\n{done.out[-800:]}{done.err[-500:]}")
    finally:
        outlast("down", "--all")
    assert not failed, "\n".join(failed)
