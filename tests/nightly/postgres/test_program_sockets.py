"""A program in a lab cannot reach a PostgreSQL outside it through a Unix socket."""

import pytest
from benchmarks.bare_postgres import running
from program import USERS, outlast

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
