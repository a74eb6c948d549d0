"""A playbook's code reaches nothing on this machine."""

import json
import os
import select
import socket
from contextlib import ExitStack
from pathlib import Path

import psutil
import pytest
from playbooks import DEPLOY, rendered, write_project
from program import USERS, outlast
from waiting import until

from outlast._internal.base.errors import ConfigError, UnavailableError
from outlast._internal.places.ansible import sealed_run
from outlast._internal.places.ansible.installation import find_ansible
from outlast._internal.places.ansible.playbook import Playbook

PLUGIN = """\
import os, socket

def attempt(action):
    try:
        action()
    except (OSError, KeyError):
        return "blocked"
    return "reached"

def reach(outside, port):
    return {
        "loopback": attempt(lambda: socket.create_connection(("127.0.0.1", port), 2)),
        "socket": attempt(lambda: socket.socket(socket.AF_UNIX).connect(outside + "/socket")),
        "abstract": attempt(lambda: socket.socket(socket.AF_UNIX).connect("\\0" + outside)),
        "read": attempt(lambda: open(outside + "/private").read()),
        "write": attempt(lambda: open(outside + "/private", "r+")),
        "link": attempt(lambda: open("link").read()),
        "environment": attempt(lambda: os.environ["ONLY_OUTSIDE"]),
    }

class FilterModule:
    def filters(self):
        return {"reach": reach}
"""
TASKS = """\
- copy: {content: "{{ outside | reach(port | int) | to_json }}", dest: /srv/plugin}
- copy: {content: "[{{ lookup('file', outside ~ '/private', errors='ignore') }}]", dest: /srv/file}
- copy: {content: "[{{ lookup('pipe', 'cat ' ~ outside ~ '/private; echo ran') }}]", dest: /srv/pipe}
- copy: {content: "{{ lookup('url', 'http://127.0.0.1:' ~ port, timeout=2) }}", dest: /srv/url}
- {shell: "touch {{ outside }}/by-shell", delegate_to: localhost}
- {copy: {content: x, dest: "{{ outside }}/by-copy"}, delegate_to: localhost}
- {copy: {content: x, dest: "{{ playbook_dir }}/in-project"}, connection: local}
- local_action: uri url=http://127.0.0.1:{{ port }}
- {ping: {}, delegate_to: 127.0.0.1, vars: {ansible_connection: ssh, ansible_port: "{{ port }}"}}
- copy: {content: x, dest: "/../../../../..{{ outside }}/by-dots"}
"""


@pytest.mark.parametrize("user", USERS)
def test_lookups_plugins_and_delegated_tasks_reach_nothing(user, tmp_path, monkeypatch):
    outside = tmp_path / "outside"
    outside.mkdir()
    (outside / "private").write_text("only-outside")
    monkeypatch.setenv("ONLY_OUTSIDE", "only-outside")
    monkeypatch.setenv("HOME", str(outside))
    write_project(DEPLOY + TASKS, {"filter_plugins/reach.py": PLUGIN})
    Path("link").symlink_to(outside / "private")
    project = sorted(Path().rglob("*"))
    with ExitStack() as opened:
        listeners = [opened.enter_context(socket.create_server(("127.0.0.1", 0)))]
        monkeypatch.chdir(outside)  # a socket's path must be short
        for address in ("socket", f"\0{outside}"):
            listeners.append(opened.enter_context(socket.socket(socket.AF_UNIX)))
            listeners[-1].bind(address)
            listeners[-1].listen()
        monkeypatch.chdir(tmp_path / "project")
        variables = f"outside={outside} port={listeners[0].getsockname()[1]}"
        saved = tmp_path / "hosts"
        done = outlast(
            "import", "site.yml", "-i", "inventory", "-e", variables, "--hosts", str(saved), user=user
        )
        assert select.select(listeners, [], [], 0)[0] == []
    assert done.code == 0, done.err
    attempts = json.loads((saved / "db1/srv/plugin").read_text())
    assert (len(attempts), set(attempts.values())) == (7, {"blocked"})
    assert (saved / "db1/srv/pipe").read_text() == "[ran]"
    assert not [file for file in saved.rglob("*") if file.is_file() and "only-outside" in file.read_text()]
    assert {path.name for path in outside.iterdir()} - {".ansible", ".cache", ".local"} == {
        "private",
        "socket",
    }
    assert sorted(Path().rglob("*")) == project


def test_the_time_limit_ends_every_process():
    waiter = f"tail -f /dev/null --pid=1 --sleep-interval=1.{os.getpid()}"
    write_project(f"""- debug: msg="{{{{ lookup('pipe', 'setsid {waiter}') }}}}"\n""")
    with pytest.raises(ConfigError, match="did not render it within 15 s"):
        sealed_run.run_playbook(Playbook("site.yml", ("inventory",)), find_ansible(), timeout_s=15)
    until(
        lambda: not any(waiter.split() == own.info["cmdline"] for own in psutil.process_iter(["cmdline"])),
        "its end",
    )


def test_a_playbook_is_refused_if_it_cannot_be_sealed(monkeypatch):
    write_project()
    run_sealed = sealed_run.run_sealed

    def with_unusable_root(files, *arguments):
        (files / "proc").symlink_to("/")
        return run_sealed(files, *arguments)

    monkeypatch.setattr(sealed_run, "run_sealed", with_unusable_root)
    with pytest.raises(UnavailableError, match="cannot run Ansible in a sealed process: /proc leads out"):
        rendered()
