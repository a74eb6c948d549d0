"""What would be published: built here, checked as PyPI checks it, and compared with the repository file by file."""

from __future__ import annotations

import re
import subprocess
import sys
import tarfile
import zipfile
from email import message_from_bytes
from email.message import Message
from pathlib import Path

import pytest
from checkout import CHECKOUT

NOT_IN_THE_WHEEL = ("src/outlast/_internal/testing/", "src/raftlog/testing/")
SDIST_FILES = (
    "CHANGELOG.md",
    "CONTRIBUTING.md",
    "LICENSE",
    "Makefile",
    "constraints.txt",
    "mkdocs.yml",
    "README.md",
    "SECURITY.md",
    "pyproject.toml",
    ".gitignore",
    "Dockerfile",
    ".dockerignore",
    "compose.yaml",
)
SDIST_FOLDERS = ("src", "tests", "benchmarks", "docs", "examples", "tools", ".devcontainer")


@pytest.fixture(scope="module")
def built(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Return a folder with the sdist and the wheel. hatchling builds without a download."""
    folder = tmp_path_factory.mktemp("dist")
    command = [sys.executable, "-m", "hatchling", "build", "-d", str(folder)]
    subprocess.run(command, cwd=CHECKOUT, check=True, capture_output=True, timeout=120)
    return folder


def tracked(*folders: str) -> set[str]:
    """Return the repository's files, also those about to be committed."""
    command = ["git", "ls-files", "--cached", "--others", "--exclude-standard", *folders]
    listed = subprocess.run(command, cwd=CHECKOUT, check=True, capture_output=True, text=True).stdout.split(
        "\n"
    )
    return {name for name in listed if name and (CHECKOUT / name).is_file()}


def metadata(wheel: Path) -> Message:
    """Return the wheel's metadata."""
    with zipfile.ZipFile(wheel) as files:
        name = next(name for name in files.namelist() if name.endswith(".dist-info/METADATA"))
        return message_from_bytes(files.read(name))


def test_the_wheel_holds_exactly_the_packages_and_the_examples(built: Path) -> None:
    (wheel,) = built.glob("*.whl")
    with zipfile.ZipFile(wheel) as files:
        held = {name for name in files.namelist() if ".dist-info/" not in name}
        licenses = [name for name in files.namelist() if name.endswith(".dist-info/licenses/LICENSE")]
    wanted = {name.removeprefix("src/") for name in tracked("src") if not name.startswith(NOT_IN_THE_WHEEL)}
    wanted.add(f"outlast-{metadata(wheel)['Version']}.data/data/share/outlast/constraints.txt")
    assert held == wanted | {f"outlast/{name}" for name in tracked("examples")}
    assert len(licenses) == 1
    for needed in (
        "outlast/py.typed",
        "raftlog/py.typed",
        "outlast/_internal/postgres/drills/node-loss/primary-power-off.yaml",
        "outlast/_internal/systems/patroni/presets/patroni.yaml",
    ):
        assert needed in held
    for folder in (
        "frontends/web/static",
        "results/report/html/templates",
        "monitoring/page/static",
        "monitoring/rules",
        "monitoring/dashboards",
        "systems/pgpool/dashboards",
        "systems/pgpool/scripts",
    ):
        assert any(name.startswith(f"outlast/_internal/{folder}/") for name in held), folder


def test_the_sdist_holds_the_checkout_and_nothing_else(built: Path) -> None:
    (sdist,) = built.glob("*.tar.gz")
    with tarfile.open(sdist) as files:
        held = {name.split("/", 1)[1] for name in files.getnames()}
    assert held - {"PKG-INFO"} == tracked(*SDIST_FOLDERS) | set(SDIST_FILES)


def test_the_wheel_and_the_sdist_pass_twine_check(built: Path) -> None:
    command = [sys.executable, "-m", "twine", "check", "--strict", *map(str, built.iterdir())]
    done = subprocess.run(command, capture_output=True, text=True, timeout=60)
    assert done.returncode == 0, done.stdout + done.stderr


def test_the_version_is_that_of_the_changelog(built: Path) -> None:
    (wheel,) = built.glob("*.whl")
    version = re.search(r"^## (\d+\.\d+\.\d+)\b", (CHECKOUT / "CHANGELOG.md").read_text(), re.MULTILINE)
    assert version is not None
    assert metadata(wheel)["Version"] == version[1]
