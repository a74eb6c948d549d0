"""The container images of the test cluster. There is no registry, so they are built from installed packages."""

from __future__ import annotations

import hashlib
import json
import platform
import re
import sys
import sysconfig
import tarfile
from importlib import metadata
from pathlib import Path

from kubernetes.layers import MERGED_INTO_USR, Layer, add_bytes
from kubernetes.programs import SYSTEM_PATH, postgres_home

PAUSE = "outlast.test/pause:1"
PATRONI = "outlast.test/patroni:1"
"""PostgreSQL, Patroni, python3, bash and perl, but no network tools: like Patroni's example image."""
PATRONI_WITHOUT_PYTHON = "outlast.test/patroni:no-python"
"""The same with no Python on PATH, as in CloudNativePG's images."""
TOOLS = "outlast.test/tools:1"
"""PATRONI plus nft, iptables, ip, tc, ss and ps. It runs as root."""
POSTGRES_UID = 999

_BASIC_PROGRAMS = (
    "sh bash perl tini env sleep cat ls id rm mv cp mkdir mkfifo chmod touch date head tail tr cut sort wc tee dd "
    "true false test timeout readlink dirname basename uname stty base64 grep sed flock setsid nohup locale"
)
_PERL_BASE = Path(f"/usr/lib/{platform.machine()}-linux-gnu/perl-base")
_UNUSED_PYTHON = re.compile(
    r"^(test|site-packages|dist-packages|idlelib|tkinter|turtledemo|ensurepip|lib2to3|distutils|pydoc_data|config-.*?)/"
    r"|\.opt-\d\.pyc$|/tests?/|/_(test|tkinter)|sitecustomize"
)
_PATRONI_PACKAGES = (
    "patroni psycopg2-binary urllib3 PyYAML click prettytable wcwidth python-dateutil six psutil ydiff"
)
_LAUNCHER = """#!/opt/python/bin/python3
import sys
sys.path.insert(0, "/opt/patroni")
from patroni.{module} import {function}
if __name__ == "__main__":
    sys.exit({function}())
"""


def write_archive(target: Path) -> None:
    """Write all images into one file for `ctr images import`."""
    base = _base()
    on_path = Layer()
    on_path.links["/usr/bin/python3"] = "/opt/python/bin/python3"
    layers = [layer.pack() for layer in (base, _database(base), on_path, _tools(base))]
    digests = [hashlib.sha256(layer).hexdigest() for layer in layers]
    environment = [f"PATH={SYSTEM_PATH}:{postgres_home()}/bin", "LANG=C.UTF-8"]
    architecture = {"x86_64": "amd64", "aarch64": "arm64"}.get(platform.machine(), platform.machine())
    manifest = []
    with tarfile.open(target, "w") as archive:
        for digest, layer in zip(digests, layers, strict=True):
            add_bytes(archive, f"{digest}.tar", layer)
        for name, depth, uid, command in (
            (PAUSE, 1, 65535, ["tini", "sleep", "infinity"]),
            (PATRONI_WITHOUT_PYTHON, 2, POSTGRES_UID, ["bash"]),
            (PATRONI, 3, POSTGRES_UID, ["bash"]),
            (TOOLS, 4, 0, ["bash"]),
        ):
            configuration = {
                "architecture": architecture,
                "os": "linux",
                "config": {"Env": environment, "User": str(uid), "Cmd": command},
                "rootfs": {"type": "layers", "diff_ids": [f"sha256:{digest}" for digest in digests[:depth]]},
            }
            add_bytes(archive, f"{depth}.json", json.dumps(configuration).encode())
            files = [f"{digest}.tar" for digest in digests[:depth]]
            manifest.append({"Config": f"{depth}.json", "RepoTags": [name], "Layers": files})
        add_bytes(archive, "manifest.json", json.dumps(manifest).encode())


def _base() -> Layer:
    layer = Layer()
    layer.links = {f"/{name}": f"usr/{name}" for name in MERGED_INTO_USR}
    layer.writable = ["/tmp", "/run/postgresql", "/home/postgres"]
    layer.texts["/etc/passwd"] = (
        f"root:x:0:0::/tmp:/bin/bash\npostgres:x:{POSTGRES_UID}:{POSTGRES_UID}::/home/postgres:/bin/bash\n"
    )
    layer.texts["/etc/group"] = f"root:x:0:\npostgres:x:{POSTGRES_UID}:\n"
    layer.links["/var/run"] = "../run"
    layer.add_programs(*_BASIC_PROGRAMS.split())
    layer.add_tree(_PERL_BASE, leave_out=lambda file: file.parts[0] == "unicore")
    layer.add_tree(Path("/usr/lib/locale/C.utf8"))
    layer.add_libraries()
    return layer


def _database(base: Layer) -> Layer:
    layer = Layer()
    home = postgres_home()
    assert home is not None
    layer.add_tree(home, leave_out=lambda file: re.search("bitcode|llvmjit|pgxs|repmgr|pg_?auto", str(file)))
    layer.add_tree(Path("/usr/share/postgresql", home.name), leave_out=lambda file: file.parts[0] == "man")
    layer.add_tree(Path("/usr/share/zoneinfo"), leave_out=lambda file: file.name != "UTC")
    library = f"/opt/python/{sys.platlibdir}/python{sysconfig.get_python_version()}"
    layer.copies["/opt/python/bin/python3"] = Path(sys.executable).resolve()
    layer.add_tree(Path(sysconfig.get_path("stdlib")), library, lambda file: _UNUSED_PYTHON.search(str(file)))
    for package in _PATRONI_PACKAGES.split():
        for file in metadata.files(package) or ():
            if file.parts[0] != ".." and Path(file.locate()).is_file():
                layer.copies[f"/opt/patroni/{file}"] = Path(file.locate())
    layer.texts["/usr/bin/patroni"] = _LAUNCHER.format(module="__main__", function="main")
    layer.texts["/usr/bin/patronictl"] = _LAUNCHER.format(module="ctl", function="ctl")
    layer.add_libraries(base)
    return layer


def _tools(base: Layer) -> Layer:
    layer = Layer()
    layer.add_programs("nft", "iptables", "ip", "tc", "ss", "ps", "kill")
    layer.add_tree(_PERL_BASE.with_name("xtables"))
    layer.copies["/etc/protocols"] = Path("/etc/protocols")
    layer.add_libraries(base)
    return layer
