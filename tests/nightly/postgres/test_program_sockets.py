"""A program in a lab cannot reach a PostgreSQL outside it through a Unix socket."""

import contextlib
from concurrent.futures import ThreadPoolExecutor

import pytest
from benchmarks.bare_postgres import running
from daemon import VARIABLE, bridges_open, small_daemon
from program import USERS, outlast
from waiting import until

from outlast._internal.lab.hosts.state import runs_folder

pytestmark = [pytest.mark.lab, pytest.mark.timeout(300)]

WITHOUT_LANDLOCK = """
import ctypes, struct
# A seccomp filter that answers landlock_create_ruleset with ENOSYS. Every descendant inherits it.
steps = [(0x20, 0, 0, 0), (0x15, 0, 1, 444), (6, 0, 0, 0x50026), (6, 0, 0, 0x7FFF0000)]
code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *step) for step in steps))
libc = ctypes.CDLL(None)
libc.prctl(38, 1, 0, 0, 0)
assert libc.prctl(22, 2, struct.pack("HP", len(steps), ctypes.addressof(code)), 0, 0) == 0
"""
DROP = '. ./.env; psql "$DATABASE_URL" -c "DROP TABLE notes"'
DROP_LATER = """
touch ../$1.waits
until [ -e ../$1.go ]; do sleep 0.1; done
psql '{url}' -c 'DROP TABLE notes' 2> ../$1.error
psql "$DATABASE_URL" -Atc 'SELECT 1' > ../$1.lab
"""


@pytest.mark.parametrize("user", USERS)
@pytest.mark.parametrize("kernel", ["this", "older"])
def test_neither_the_set_up_nor_the_program_drops_a_table_outside(
    tmp_path_factory, monkeypatch, user, kernel
):
    home = tmp_path_factory.mktemp("home")
    monkeypatch.chdir(home)
    if kernel == "older":
        (home / "sitecustomize.py").write_text(WITHOUT_LANDLOCK)
        monkeypatch.setenv("PYTHONPATH", str(home), prepend=":")
    with running(home, unix_socket_directories=str(home)) as server:
        server.query("CREATE TABLE notes ()")
        url = f"postgresql:///postgres?user=postgres&host={home}&port={server.port}"
        (home / ".env").write_text(f"DATABASE_URL='{url}'\n")
        arguments = ["--system=managed", "--setup", f"{DROP}; true", "--", "sh", "-c", DROP]
        done = outlast("drill", "switchover", *arguments, user=user)
        assert server.query("SELECT count(*) FROM notes") == [(0,)]
    output = " ".join((done.out + done.err).split())
    assert "Connection refused" in output or (kernel == "this" and "Permission denied" in output), output
    assert ".env:1 sets DATABASE_URL" in done.err


@pytest.mark.xdist_group("docker")
@pytest.mark.parametrize(("runtime", "user"), [*(("netns", user) for user in USERS), ("docker", None)])
def test_a_server_that_restarts_during_the_run_stays_unreachable(monkeypatch, runtime, user):
    home = runs_folder() / "home"  # a container can write only to its parent
    home.mkdir(parents=True)
    monkeypatch.chdir(home)
    with contextlib.ExitStack() as stack:
        older_kernel = stack.enter_context(ThreadPoolExecutor(1))
        older_kernel.submit(exec, WITHOUT_LANDLOCK, {}).result()
        if runtime == "docker":
            address, _ = older_kernel.submit(stack.enter_context, small_daemon()).result()
            stack.enter_context(bridges_open())
            monkeypatch.setenv(VARIABLE, address)
        server = stack.enter_context(running(home, unix_socket_directories="/proc/self/cwd"))
        server.query("CREATE TABLE notes ()")
        # The server's full path could be too long for a socket's address.
        url = f"user=postgres dbname=postgres host=/proc/self/cwd/{server.name} port={server.port}"
        (home / "drop").write_text(DROP_LATER.format(url=url))
        arguments = [f"--runtime={runtime}", "--setup", "sh drop set-up", "--", "sh", "drop", "program"]
        drill = older_kernel.submit(outlast, "drill", "switchover", "--system=patroni", *arguments, user=user)
        for step in ("set-up", "program"):
            waits = home.parent / f"{step}.waits"
            until(lambda waits=waits: waits.exists() or drill.done(), f"the {step} to start", timeout_s=120)
            assert waits.exists(), drill.result()
            server.stop()
            server.start()
            (home.parent / f"{step}.go").touch()
        drill.result()
        assert server.query("SELECT count(*) FROM notes") == [(0,)]
    for step in ("set-up", "program"):
        assert "Connection refused" in (home.parent / f"{step}.error").read_text()
        assert (home.parent / f"{step}.lab").read_text() == "1\n"
