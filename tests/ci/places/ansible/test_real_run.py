"""A real run of Ansible, below a directory that stands for a host's root, judges the rendered files."""

import os
import subprocess
import sys
import tarfile
from pathlib import Path

import pytest
import skips
from playbooks import DEPLOY, decisive, rendered, write_project

from outlast._internal.places.ansible.restarts import NEED_RESTART

FILES = {
    "roles/db/files/tree/a.conf": "a\n",
    "roles/db/files/tree/sub/b.conf": "b\n",
    "roles/db/files/parts/1": "one",
    "roles/db/files/parts/2": "two\n",
    "roles/db/files/parts/.hidden": "hidden\n",
    "roles/db/templates/name.j2": "{{ inventory_hostname }}\n",
}
BUILT_IN = """\
- {file: {path: "ROOT/{{ item }}", state: directory}, loop: [unpacked, remote]}
- copy: {src: tree, dest: ROOT/whole}
- copy: {src: tree/, dest: ROOT/inside}
- copy: {src: ROOT/inside/, dest: ROOT/remote, remote_src: true}
- copy: {src: ROOT/inside/sub, dest: ROOT/remote/sub, remote_src: true}
- copy: {content: kept out, dest: ROOT/inside/a.conf, force: false}
- file: {src: inside/a.conf, path: ROOT/replaced, state: link}
- file: {src: ROOT/inside/sub/b.conf, path: ROOT/followed, state: link}
- template: {src: name.j2, dest: ROOT/replaced}
- copy: {content: through the link, dest: ROOT/followed, follow: true}
- assemble: {src: parts, dest: ROOT/assembled, remote_src: false, ignore_hidden: true, delimiter: '--\\n'}
- unarchive: {src: tree.tar, dest: ROOT/unpacked, extra_opts: [--strip-components=1], exclude: [tree/a.conf]}
- file: {path: ROOT/whole/tree/sub, state: absent}
- cron: {cron_file: ROOT/cron, user: postgres, name: kept, special_time: daily, job: first}
- cron: {cron_file: ROOT/cron, user: postgres, name: kept, hour: 1, job: second, disabled: true}
- cron: {cron_file: ROOT/cron, user: postgres, name: gone, job: third}
- cron: {cron_file: ROOT/cron, name: gone, state: absent}
- cron: {cron_file: ROOT/cron, user: postgres, name: PATH, env: true, job: /bin}
- shell: echo 'a\\tb' > ROOT/echoed && printf '%s\\n' c >> ROOT/echoed
- command: sed -i s/c/d/ ROOT/echoed
- {copy: {content: x, dest: ROOT/notifies}, changed_when: false, notify: never}
- block:
    - {copy: {content: before, dest: ROOT/before}}
    - {assert: {that: inventory_hostname == 'other'}}
    - {copy: {content: after, dest: ROOT/after}}
  rescue: [{copy: {content: "{{ ansible_failed_result.failed }}", dest: ROOT/rescued}}]
  always: [{copy: {content: always, dest: ROOT/always}}]
"""
OF_COLLECTIONS = """\
- copy: {src: parts, dest: ROOT/mirror/}
- ansible.posix.synchronize: {src: tree/, dest: ROOT/mirror, delete: true}
- ansible.posix.synchronize: {src: tree, dest: ROOT/whole}
- ansible.posix.synchronize: {src: tree/a.conf, dest: ROOT/single}
- ansible.posix.sysctl: {name: "{{ item[0] }}", value: "{{ item[1] }}", sysctl_file: ROOT/sysctl, reload: false}
  loop: [[vm.swappiness, 1], [net.ipv4.ip_nonlocal_bind, yes], [vm.swappiness, 10], [vm.gone, 2]]
- ansible.posix.sysctl: {name: vm.gone, state: absent, sysctl_file: ROOT/sysctl, reload: false}
- community.general.cronvar: {name: SHELL, value: /bin/bash, cron_file: ROOT/cron}
"""


def write_tasks(tasks, root):
    handlers = f"- {{name: never, copy: {{content: x, dest: {root}/handled}}}}\n"
    write_project(tasks.replace("ROOT", str(root)), {**FILES, "roles/db/handlers/main.yml": handlers})
    with tarfile.open("roles/db/files/tree.tar", "w") as archive:
        archive.add("roles/db/files/tree", "tree")


def really_written(tasks, root):
    root.mkdir()
    write_tasks(tasks, root)
    options = f"ansible_connection=local ansible_become=false ansible_python_interpreter={sys.executable}"
    done = subprocess.run(
        [Path(sys.executable).with_name("ansible-playbook"), "site.yml", "-i", "inventory", "-e", options],
        env=os.environ | {"ANSIBLE_GATHERING": "explicit", "ANSIBLE_PIPELINING": "1", "LC_ALL": "C.UTF-8"},
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=240,
        check=False,
    )
    assert done.returncode == 0, done.stdout + done.stderr
    return {str(file.relative_to(root)): file.read_text() for file in root.rglob("*") if file.is_file()}


def rendered_files(tasks):
    write_tasks(tasks + DEPLOY, "/srv")
    playbook = rendered()
    assert decisive(playbook) == []
    host = playbook.stack.hosts[0]
    return {path.removeprefix("/srv/"): host.text(path) for path in host.matching("/srv/*")}


@skips.needs("crontab")
def test_the_modules_of_ansible_core_leave_the_files_of_a_real_run(tmp_path):
    real = really_written(BUILT_IN, tmp_path / "root")
    assert {"rescued", "always", "remote/sub/sub/b.conf", "unpacked/sub/b.conf"} <= real.keys()
    assert rendered_files(BUILT_IN) == real


@skips.needs("crontab", "rsync")
@pytest.mark.usefixtures("with_collections")
def test_the_modules_of_collections_leave_the_files_of_a_real_run_even_if_they_are_missing(
    tmp_path, monkeypatch
):
    real = really_written(OF_COLLECTIONS, tmp_path / "root")
    assert real["sysctl"] == "vm.swappiness=10\nnet.ipv4.ip_nonlocal_bind=1\n"
    assert rendered_files(OF_COLLECTIONS) == real
    monkeypatch.setenv("ANSIBLE_COLLECTIONS_PATH", "absent")
    Path("ansible.cfg").write_text("[defaults]\ncollections_scan_sys_path = false\n")
    assert rendered_files(OF_COLLECTIONS) == real | {"cron": 'SHELL="/bin/bash"\n'}


def test_postgresql_agrees_about_the_settings_that_need_a_restart():
    programs = sorted(Path("/usr/lib/postgresql").glob("*/bin/postgres"))
    skips.require(None if programs else "postgres")
    listing = subprocess.run([programs[-1], "--describe-config"], capture_output=True, text=True, check=True)
    contexts = dict(line.split("\t")[:2] for line in listing.stdout.splitlines())
    assert {contexts[name] for name in NEED_RESTART} == {"postmaster"}
