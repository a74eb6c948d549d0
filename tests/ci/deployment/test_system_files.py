"""systemd-sysctl, the C library, bash and libpq judge how Outlast reads their files and settings."""

import shlex
import subprocess
import sys

import pytest
from offline import needs_root, run_offline, write_files
from psycopg.conninfo import conninfo_to_dict
from skips import needs

from outlast._internal.deployment.formats.host_names import addresses_by_name
from outlast._internal.deployment.formats.shell import ShellSyntaxError, simple_commands
from outlast._internal.deployment.formats.values import connection_options
from outlast._internal.deployment.hosts import HostFile, StackHost

BIND = "net.ipv4.ip_nonlocal_bind"
ON, OFF = f"{BIND} = 1\n", f"{BIND}=0\n"
SYSCTL_FILES = [
    {"/etc/sysctl.conf": f"#{OFF}  {BIND}\t=\t1 # for HAProxy\r\n; {OFF}"},
    {"/etc/sysctl.d/vip.conf": "net/ipv4/ip_nonlocal_bind=1"},
    {"/etc/sysctl.d/vip.conf": f"-{ON}"},
    {"/etc/sysctl.d/vip.conf": f"{BIND} = true\n"},
    {"/etc/sysctl.d/vip.conf": f'{BIND} = "1"\n'},
    {"/etc/sysctl.d/vip.conf": f"{BIND} 1\n"},
    {"/etc/sysctl.d/vip.conf": f"{ON}{BIND} = yes\n"},
    {"/etc/sysctl.d/vip": ON, "/etc/sysctl.d/old/vip.conf": ON, "/opt/sysctl.conf": ON},
    {"/etc/sysctl.d/10-vip.conf": ON, "/etc/sysctl.d/9-hardening.conf": OFF},
    {"/etc/sysctl.d/60-hardening.conf": OFF, "/etc/sysctl.conf": ON},
    {"/etc/sysctl.d/hardening.conf": OFF, "/etc/sysctl.conf": ON},
    {"/usr/lib/sysctl.d/50-vip.conf": ON},
    {"/usr/lib/sysctl.d/50-vip.conf": ON, "/etc/sysctl.d/50-vip.conf": "# disabled\n"},
    {"/etc/sysctl.d/arp.conf": "net.ipv4.conf.lo.arp_ignore = 2\nnet.ipv4.conf.*.arp_ignore = 1\n"},
]
SHOW = "cd /proc/sys/net/ipv4; cat ip_nonlocal_bind conf/all/arp_ignore conf/lo/arp_ignore"
AS_SYSTEMD = """
mkdir -p etc/sysctl.d usr/lib/sysctl.d
ln -s /mnt/etc/sysctl.conf etc/sysctl.d/99-sysctl.conf
mount --bind etc/sysctl.d /etc/sysctl.d
mount --bind usr/lib/sysctl.d /usr/lib/sysctl.d
/lib/systemd/systemd-sysctl --prefix /net/ipv4 2>/dev/null || true
"""
AS_LAB = """
from pathlib import Path
from outlast._internal.places.as_written.guest.kernel_settings import apply_settings, read_network_settings
apply_settings(read_network_settings(Path("/mnt")), Path("/proc/sys"))
"""


@needs_root
@needs("systemctl")
@pytest.mark.parametrize("files", SYSCTL_FILES, ids=str)
def test_the_lab_and_the_review_have_the_kernel_settings_that_systemd_applies(tmp_path, files):
    write_files(tmp_path, files)
    in_lab = run_offline(tmp_path, f"{shlex.join([sys.executable, '-c', AS_LAB])}\n{SHOW}").split()
    real = run_offline(tmp_path, AS_SYSTEMD + SHOW).split()
    assert in_lab == real

    host = StackHost("db1", [], files={path: HostFile(text.encode(), path) for path, text in files.items()})
    assert host.allows_nonlocal_bind() == (real[0] == "1")


HOSTS = """\
127.0.0.1 localhost
10.0.0.1\tdb1.example.test  db1 # was db9
  10.0.0.2 db2#old
#10.0.0.3 db3
10.0.0.11 db1
10.0.0.4
10.0.0.256 db5
db6 10.0.0.6
10.0.0.7/24 db7
10.0.0.8 db8\r
fd00::9 db9
"""


@needs_root
def test_a_name_has_the_address_that_the_c_library_finds(tmp_path):
    write_files(tmp_path, {"etc/hosts": HOSTS, "etc/nsswitch.conf": "hosts: files\n"})
    names = ["db1.example.test", "old", *(f"db{number}" for number in range(1, 10))]
    ask = "ip address add 10.9.0.1/32 dev lo; mount --bind etc /etc\n"
    ask += "".join(f'echo {name} $(getent ahostsv4 {name} | head -n 1 | cut -d " " -f 1)\n' for name in names)
    answers = [line.split() for line in run_offline(tmp_path, ask).splitlines()]
    assert addresses_by_name(HOSTS) == dict(answer for answer in answers if len(answer) == 2)


SCRIPTS = [
    "run1 a; run2 && run3 | run4 & wait",
    'if run1 "; no1"; then run2 \\\n no2; fi # no3',
    "x=$(run1 `run2`) run3 'it''s' \"$(run4 \")\")\"",
    "run1 <<EOF\nno1 $x\nEOF\nrun2 <<-'END'\n\t$(no2)\n\tEND\nrun3",
    "case a in (a|b) run1 ;& c) run2;; esac",
    "f() { run1; }; function g { run2; }; f; g",
    "for x in no1 no2; do run1 >&2; done; until run2; do break; done",
    "a=(no1 no2); [[ a < b && -n no3 ]] && (( 1 < 2 )) && run1 a#b ${#a} $'\\''",
    "( run1 ) 2>/dev/null; { run2; } </dev/null; ! run3",
    "if run1; then run2",
    "run1 'open",
    "run1 | | run2",
    "for x in a; run1; done",
    "case a in a) run1 esac",
]


@pytest.mark.parametrize("script", SCRIPTS)
def test_a_script_has_the_commands_that_bash_runs(tmp_path, script):
    if subprocess.run(["bash", "-nc", script], capture_output=True, timeout=20, check=False).returncode:
        with pytest.raises(ShellSyntaxError):
            simple_commands(script)
        return
    record = 'command_not_found_handle() { echo "$1" >>called; }\n'
    subprocess.run(["bash", "-c", record + script], cwd=tmp_path, input=b"", timeout=20, check=False)
    programs = {
        next((word for word in command.words if "=" not in word), "") for command in simple_commands(script)
    }
    assert {name for name in programs if name.startswith(("run", "no"))} == set(
        (tmp_path / "called").read_text().split()
    )


@pytest.mark.parametrize(
    "text",
    [
        "host=db1 port = 5433\tuser=repmgr connect_timeout=2 host=db2",
        r"password='a b\'c\\' application_name='' dbname=x",
        r"password=a\ b user=c",
        "password= user=repmgr",
        "options='-c work_mem=1MB' host=db1,db2",
        "postgresql://repmgr:a%40b@db1:5433/repmgr?connect_timeout=2&sslmode=require",
        "postgres://db1:5432/repmgr?application_name=db%201&port=6432",
    ],
)
def test_a_connection_string_has_the_options_that_libpq_finds(text):
    real = conninfo_to_dict(text)
    if "://" in text:  # of a URI, Outlast needs only the address and the query
        real = {name: value for name, value in real.items() if name not in ("user", "password", "dbname")}
    assert connection_options(text) == real


ASK_LAB_DNS = """
ip address add 10.9.0.1/32 dev lo
mount --bind hosts /etc/hosts
mount --bind server.conf /etc/nsswitch.conf
{python} -c 'from outlast._internal.places.as_written.guest import dns; dns.main()' &
until grep -q 0B00007F:0035 /proc/self/net/udp; do kill -0 $!; sleep 0.05; done
mount --bind resolv.conf /etc/resolv.conf
for name in db1 db1.example.test db9; do getent -s dns ahostsv4 $name | grep STREAM || echo unknown; done
"""


@needs_root
def test_the_c_library_resolves_names_through_the_labs_name_server(tmp_path):
    hosts = "10.0.0.1 db1 db1.example.test\n"
    write_files(
        tmp_path, {"hosts": hosts, "server.conf": "hosts: files\n", "resolv.conf": "nameserver 127.0.0.11\n"}
    )
    answers = run_offline(tmp_path, ASK_LAB_DNS.format(python=sys.executable)).splitlines()
    assert [answer.split()[0] for answer in answers] == ["10.0.0.1", "10.0.0.1", "unknown"]
