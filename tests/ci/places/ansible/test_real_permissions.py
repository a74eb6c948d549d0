"""The real chmod and nftables judge how Outlast reads a playbook's modes and firewall rules."""

import shutil
import subprocess
import sys

import pytest
import skips

from outlast._internal.places.ansible.firewall_rules import Connection
from outlast._internal.places.ansible.firewalls import Nftables
from outlast._internal.places.ansible.ownership import changed_mode

CONNECT = """\
import socket
server = socket.create_server(("127.0.0.1", 5432))
client = socket.socket()
client.bind(("127.0.0.2", 0))
client.settimeout(1)
print(client.connect_ex(("127.0.0.1", 5432)) == 0)
"""


@pytest.mark.parametrize("change", ["750", "u=rwX,g=rX,o=", "go-rwx", "+x", "+w", "a+r,u-w+x", "g+s"])
def test_a_mode_changes_as_with_chmod(tmp_path, change):
    (tmp_path / "file").touch()
    (tmp_path / "directory").mkdir()
    for path in (tmp_path / "file", tmp_path / "directory"):
        path.chmod(0o644)
        subprocess.run(["chmod", change, path], check=True, umask=0o022)
        assert changed_mode(0o644, change, is_directory=path.is_dir()) == path.stat().st_mode & 0o777


@pytest.mark.parametrize(
    "rules",
    [
        "ip saddr 127.0.0.0/24 tcp dport { 22, 5000-6000 } counter accept",
        "ip saddr { 127.0.0.3, 127.0.0.4 } accept",
        "tcp dport 5432 drop; ip saddr 127.0.0.2 accept",
        "udp dport 5432 drop; ip saddr 127.0.0.2-127.0.0.9 accept",
        "ip saddr != 127.0.0.2 accept",
    ],
)
def test_a_connection_is_admitted_as_by_nftables(tmp_path, rules):
    skips.require(None if shutil.which("nft") else "nftables")
    chain = f"type filter hook input priority 0; policy drop; ct state established accept; {rules};"
    text = f"table inet filter {{\n chain input {{\n {chain}\n }}\n}}\n"
    (tmp_path / "rules").write_text(text)
    script = 'ip link set lo up && nft -f "$0" && exec "$1" -c "$2"'
    argv = ["unshare", "-rn", "sh", "-c", script, tmp_path / "rules", sys.executable, CONNECT]
    real = subprocess.run(argv, capture_output=True, text=True, check=True, timeout=30).stdout.strip()
    firewall = Nftables()
    firewall.read_file("/etc/nftables.conf", text, "site.yml:1")
    assert str(firewall.admits(Connection("127.0.0.2", "127.0.0.1", 5432))) == real
