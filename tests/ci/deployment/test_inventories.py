"""ansible-inventory judges the hosts and the variables that Outlast reads from an inventory."""

import json
import subprocess
import sys
from pathlib import Path

import pytest
from offline import write_files

from outlast._internal.base.config.importers.base import Source
from outlast._internal.deployment.formats.ansible import Inventory

INI = """\
lone ttl=5
[primary]  # one host
db01 ansible_host=10.0.0.1 tags="{'nofailover': True}" sync=true strict=False note='a b' # was db9
[replica]
db[02:03]
10.0.0.[8:12:2] mode=010
etcd-[a:b].example.test
; db04
[cluster:children]
primary
replica
[zone]
db02
[cluster:vars]
ttl=30
loop_wait = 10
name="a # b"
[replica:vars]
ttl=40
site=replica
[zone:vars]
site=zone
[all:vars]
ttl=20
retry_timeout=10
"""
YAML = """\
all:
  vars: {ttl: 20, sync: true, strict: "no", mode: 0640}
  children:
    cluster:
      vars: {ttl: 30, parameters: {a: 1}}
      children:
        replica:
          hosts:
            db[2:3]:
          vars: {parameters: {b: 2}}
      hosts:
        db1: {ttl: 50}
    zone:
      hosts: {db2: }
      vars:
        ttl: 60
        site: Zürich
        failsafe: yes
        switches: [&switch Off, *switch, 'on', y, oN, NO, not on, !!str off]
"""
PRIORITY = "[a]\ndb1\n[b]\ndb1\n[a:vars]\nttl=1\nansible_group_priority=10\n[b:vars]\nttl=2\n"
DEPTH = "[a:children]\nb\n[b:children]\nc\n[c]\ndb1\n[x:children]\nz\n[y:children]\nz\n[z]\ndb1\n"
BESIDE = {
    "group_vars/all.yml": "ttl: 21\nretry_timeout: 11\n",
    "group_vars/cluster/10-main.yml": "loop_wait: 5\nslots: 1\n",
    "group_vars/cluster/20-more": "slots: 2\n",
    "group_vars/cluster/30-more.yml.bak": "slots: 3\n",
    "group_vars/cluster/.old/main.yml": "old: 1\n",
    "group_vars/replica.yml": "first: 1\n",
    "group_vars/replica.yaml": "second: 1\n",
    "host_vars/db02.json": '{"ttl": 70}',
}


@pytest.mark.parametrize(
    "files",
    [
        {"hosts": INI},
        {"hosts": INI, **BESIDE},
        {"hosts.yml": YAML},
        {"hosts": PRIORITY},
        {"hosts": f"{DEPTH}[c:vars]\nttl=1\n[z:vars]\nttl=2\n"},
    ],
    ids=["ini", "group_vars", "yaml", "priority", "depth"],
)
def test_each_host_has_the_variables_that_ansible_gives_it(tmp_path, files):
    write_files(tmp_path, files)
    path = tmp_path / next(iter(files))
    command = [Path(sys.executable).with_name("ansible-inventory"), "-i", path, "--list"]
    done = subprocess.run(
        command, cwd=tmp_path, input="", capture_output=True, text=True, timeout=60, check=True
    )
    inventory = Inventory(Source.read(str(path)))
    ours = {
        host: {name: variable.value for name, variable in inventory.variables(host).items()}
        for host in inventory.hosts(*inventory.groups)
    }
    assert ours == json.loads(done.stdout)["_meta"]["hostvars"]
