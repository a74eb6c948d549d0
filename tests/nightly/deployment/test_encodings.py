"""The review reports an encoding or a line end exactly if the real program rejects or misreads the file.

Each judge saves a small file in some way, and returns whether the program took its first and its last setting.
"""

import os
import subprocess
from contextlib import suppress

import pytest
from plain_servers import plain_servers
from program import ORDINARY
from skips import needs

from outlast._internal.base.timeout_scaling import scaled
from outlast._internal.places.as_written.software.programs import locate
from outlast._internal.postgres.builds.install import find
from outlast._internal.review.rules.deployment.encodings import fatal_flaws

BOM = b"\xef\xbb\xbf"


def with_second_line(text, line):
    return text.encode().replace(b"\n", b"\n" + line + b"\n", 1)


WAYS = {
    "plain": lambda text: text.encode(),
    "UTF-8": lambda text: with_second_line(text.replace("cafe", "café"), "# café".encode()),
    "BOM": lambda text: BOM + text.encode(),
    "BOM before a comment": lambda text: BOM + f"# a comment\n{text}".encode(),
    "BOM before an empty line": lambda text: BOM + f"\n{text}".encode(),
    "UTF-16": lambda text: text.encode("utf-16"),
    "UTF-16 without a BOM": lambda text: text.encode("utf-16-le"),
    "UTF-32": lambda text: text.encode("utf-32"),
    "CRLF": lambda text: text.replace("\n", "\r\n").encode(),
    "CR": lambda text: f"# a comment\n{text}".replace("\n", "\r").encode(),
    "CR without a comment": lambda text: text.replace("\n", "\r").encode(),
    "NUL before a setting": lambda text: b"\n\0".join(text.encode()[:-1].rsplit(b"\n", 1)) + b"\n",
    "NUL in a comment": lambda text: with_second_line(text, b"# a\0"),
    "NUL at the end": lambda text: text.encode() + b"\0\0\0\0",
    "cp1252 in a comment": lambda text: with_second_line(text, b"# caf\xe9"),
    "cp1252 in a value": lambda text: text.replace("cafe", "café").encode("cp1252"),
}


def run(program, *arguments, as_user=False, **options):
    prefix = ORDINARY if as_user and os.geteuid() == 0 else []
    argv = [*prefix, locate(program) if isinstance(program, str) else program, *arguments]
    return subprocess.run(
        argv, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=scaled(20), check=False, **options
    )


def patroni(save):
    from patroni.config import Config

    file = save("scope: cafe\nname: last\n")
    with suppress(Exception):
        return Config(str(file), None)["name"] == "last"
    return False


def postgresql(save):
    file = save("cluster_name = 'cafe'\nwork_mem = 4321\n", "postgresql.conf")
    return run(find(None).bin_dir / "postgres", "-C", "work_mem", "-D", file.parent).stdout.endswith(
        b"4321\n"
    )


def repmgr(save):
    required = "node_id=1\nnode_name='db1'\nconninfo='host=cafe'\ndata_directory='/data'\n"
    file = save(f"{required}repmgrd_pid_file='/last'\n")
    return b"/last\n" in run("repmgrd", "-f", file, "--show-pid-file", as_user=True).stdout


def pgpool(save):
    """pg_md5 has Pgpool-II's parser."""

    def output(value):
        file = save(f"delay_threshold = {value}\nsyslog_ident = 'cafe'\nsr_check_period = {value}\n")
        return run("pg_md5", "-m", "-f", file, "-u", "app", "word", cwd=file.parent).stdout

    complaints = output("'wrong'")
    return b'"delay_threshold"' in complaints and b'"sr_check_period"' in complaints and output(5) == b""


def pgbouncer(save):
    """It parses the file, and then exits because it has nowhere to listen."""
    text = "[pgbouncer] unix_socket_dir =\nsyslog_ident = cafe\nmax_client_conn = 4321\n"
    output = run("pgbouncer", save(text), as_user=True).stdout
    return b"max_client_conn: 4321" in output and b"nowhere to listen" in output


def keepalived(save):
    text = "global_defs {\n  router_id cafe\n  vrrp_version 3 }\n"
    is_read_to_the_end = b"Version" in run("keepalived", "-t", "-f", save(text.replace("3", "9"))).stdout
    return is_read_to_the_end and run("keepalived", "-t", "-f", save(text)).returncode == 0


def haproxy(save):
    text = "listen a\n  description cafe\n  bind 127.0.0.1:5000\n"
    return run("haproxy", "-c", "-f", save(text)).returncode == 0


def etcd(save):
    """It parses the file, and then exits because of the timeout."""
    file = save("name: cafe\nheartbeat-interval: 4000\nelection-timeout: 4321\n")
    return b"4321ms" in run("etcd", "--config-file", file, cwd=file.parent).stdout


def unit(save):
    file = save("[Service]\nEnvironment=A=cafe\nExecStart=/bin/true\n", "a.service")
    return run("systemd-analyze", "verify", "--man=no", file).returncode == 0


def environment(save):
    """This generator has the parser that systemd uses for an EnvironmentFile."""
    file = save("FIRST=cafe\nLAST=4321\n", "environment.d/a.conf")
    generator = "/usr/lib/systemd/user-environment-generators/30-systemd-environment-d-generator"
    env = {"XDG_CONFIG_HOME": str(file.parents[1])}
    output = subprocess.run([generator], env=env, capture_output=True, check=False).stdout
    return b"FIRST=" in output and b"LAST=4321\n" in output


def script(save):
    file = save("#!/bin/sh\nname=cafe\ntrue\nexit 43\n")
    file.chmod(0o755)
    with suppress(OSError):
        return run(file).returncode == 43
    return False


def disagreements(kind, judge, directory, ways=WAYS):
    found = {}
    for number, (way, encode) in enumerate(ways.items()):
        saved = []

        def save(text, name="file", encode=encode, parent=directory / str(number), saved=saved):
            (parent / name).parent.mkdir(parents=True, exist_ok=True)
            saved.append(encode(text))
            (parent / name).write_bytes(saved[-1])
            return parent / name

        works = judge(save)
        if works == bool(fatal_flaws(kind, saved[-1])):
            found[way] = "works" if works else "fails"
    return found


@pytest.mark.parametrize(
    "judge",
    [
        patroni,
        pytest.param(postgresql, marks=needs("postgres")),
        pytest.param(repmgr, marks=needs("repmgrd")),
        pytest.param(pgpool, marks=needs("pgpool")),
        pytest.param(pgbouncer, marks=needs("pgbouncer")),
        pytest.param(keepalived, marks=needs("keepalived")),
        pytest.param(haproxy, marks=needs("haproxy")),
        pytest.param(etcd, marks=needs("etcd")),
        pytest.param(unit, marks=needs("systemd-analyze")),
        pytest.param(environment, marks=needs("systemd-analyze")),
    ],
)
def test_the_program_agrees(tmp_path, judge):
    assert disagreements(judge.__name__, judge, tmp_path) == {}


def test_the_kernel_and_the_shell_agree_on_scripts(tmp_path):
    keeping_the_first_line = {
        way: encode for way, encode in WAYS.items() if way != "CR" and not way.startswith("BOM before")
    }
    assert disagreements("script", script, tmp_path, keeping_the_first_line) == {}


@needs("pgbouncer")
def test_pgbouncer_agrees_on_its_list_of_users(tmp_path):
    def userlist(save):
        main = save('"cafe" "word"\n"last" "word"\n').with_name("pgbouncer.ini")
        main.write_text("[pgbouncer]\nunix_socket_dir =\nauth_file = file\n")
        return b"broken auth file" not in run("pgbouncer", main, as_user=True, cwd=main.parent).stdout

    ways = {way: WAYS[way] for way in ("plain", "BOM", "UTF-16", "CRLF", "cp1252 in a value")}
    assert disagreements("userlist", userlist, tmp_path, ways) == {}


def test_postgresql_agrees_on_pg_hba(tmp_path):
    with plain_servers(tmp_path) as servers:

        def pg_hba(save):
            file = save("host cafe all ::1/128 md5\nhost last all ::1/128 md5\n")
            (tmp_path / "db1" / "pg_hba.conf").write_bytes(file.read_bytes())
            return servers.sql("SELECT count(*), count(auth_method) FROM pg_hba_file_rules") == [(2, 2)]

        assert disagreements("pg_hba", pg_hba, tmp_path) == {}
