"""A program's private view of its directory, with real mounts in a user namespace."""

import subprocess
import sys

import pytest

pytestmark = pytest.mark.lab

ENTER = """
import os, sys
from pathlib import Path
from outlast._internal.lab.hosts.agent import syscalls

ids = os.geteuid(), os.getegid()
syscalls.unshare(syscalls.CLONE_NEWUSER | syscalls.CLONE_NEWNS)
syscalls.map_user(0, *ids)
from outlast._internal.postgres.application import private_directory

folder, store, script = Path(sys.argv[1]), Path(sys.argv[2]), sys.argv[3]
private_directory.make_private(folder, store, [folder / "runs"])
os.chdir(folder)
os.execvp("sh", ["sh", "-ec", script])
"""


@pytest.mark.parametrize("way", ["upper", "copy"])
def test_writes_reach_the_next_process_but_not_the_users_files(tmp_path, way: str) -> None:
    folder, store = tmp_path / "my,shop:1", tmp_path / "store"
    for name in ("build/old", "node_modules/pg/index.js", "settings"):
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text("hers\n")
    (folder / "runs").mkdir()
    store.mkdir()
    if way == "copy":
        (store / "upper").touch()  # no overlay can be mounted with that

    def run(script: str) -> str:
        argv = [sys.executable, "-c", ENTER, str(folder), str(store), script]
        return subprocess.run(argv, stdout=subprocess.PIPE, text=True, check=True, timeout=60).stdout

    run("echo changed > settings; rm -r build; mkdir build; touch build/new runs/recorded")
    assert run("cat settings node_modules/pg/index.js; ls build").split() == ["changed", "hers", "new"]
    assert (store / way / "settings").exists() and not (store / way / "node_modules/pg").exists()
    files = {str(path.relative_to(folder)): path.read_text() for path in folder.rglob("*") if path.is_file()}
    assert files == {
        **dict.fromkeys(("build/old", "node_modules/pg/index.js", "settings"), "hers\n"),
        "runs/recorded": "",
    }
