"""The repository is consistent: shipped files load, and the documentation matches the code."""

from __future__ import annotations

import re
import subprocess
from pathlib import Path

import pytest
from checkout import CHECKOUT

from outlast._internal.base.config import drill_names, load_cluster, load_drill, preset_names
from outlast._internal.drill.faults.registry import faults
from outlast._internal.drill.run.checks import Terms, make_checkers
from outlast._internal.drill.run.prepare import plan_drill
from outlast._internal.frontends.cli.main import COMMANDS

DOCS = [*CHECKOUT.glob("*.md"), *(CHECKOUT / "docs").rglob("*.md")]


@pytest.mark.parametrize("name", drill_names())
def test_every_shipped_drill_can_be_planned_and_judged(name: str) -> None:
    drill = load_drill(name)
    planned = plan_drill(drill, None)
    assert drill.title
    assert make_checkers(Terms(drill, 30.0, len(planned.plan), {}))


@pytest.mark.parametrize("name", preset_names())
def test_every_preset_loads(name: str) -> None:
    assert load_cluster(name).nodes


def test_every_example_can_be_run() -> None:
    assert load_cluster(str(CHECKOUT / "examples/cluster.yaml")).nodes
    drill = load_drill(str(CHECKOUT / "examples/drill.yaml"))
    assert make_checkers(Terms(drill, 30.0, len(plan_drill(drill, None).plan), {}))


def test_every_fault_and_parameter_has_a_description() -> None:
    for fault in faults():
        assert fault.about, fault.name
        assert all(param.about for param in fault.params), fault.name


def test_documents_name_only_commands_that_exist() -> None:
    for path in DOCS:
        for found in re.finditer(r"^\s*(?:\$ )?outlast ([a-z-]+)", path.read_text(), re.MULTILINE):
            assert found[1] in COMMANDS, f"{path.name}: outlast {found[1]}"


def test_links_between_documents_resolve() -> None:
    for path in DOCS:
        for target in re.findall(r"\]\((?!https?:)([^)#]+)", path.read_text()):
            assert (path.parent / target).exists(), f"{path.name}: {target}"


def test_every_file_that_the_architecture_names_exists() -> None:
    for name in re.findall(
        r"`(\w+(?:/\w+)+(?:\.py)?)`", (CHECKOUT / "docs/contributing/architecture.md").read_text()
    ):
        assert (CHECKOUT / name).exists() or (CHECKOUT / "src/outlast/_internal" / name).exists(), name


def test_no_tracked_file_names_a_developers_local_path() -> None:
    tracked = subprocess.run(
        ["git", "ls-files"], cwd=CHECKOUT, capture_output=True, text=True, check=False
    ).stdout.split()
    for name in tracked:
        path = CHECKOUT / name
        if path.suffix in (".py", ".md", ".yaml", ".toml", ".sh") and path != Path(__file__):
            # The steps of a fix use that directory on the user's hosts.
            text = path.read_text(errors="replace").replace("/root/outlast-fix", "")
            for place in ("/root/", "/work/"):
                assert place not in text, f"{name} names {place}"


def test_every_page_that_the_code_names_exists() -> None:
    named = subprocess.run(
        ["git", "grep", "-ohIE", r"\bdocs/[A-Za-z_/-]+\.md", "--", ":!tests/support/released"],
        cwd=CHECKOUT, capture_output=True, text=True, check=False,
    ).stdout.split()  # fmt: skip
    assert [name for name in sorted(set(named)) if not (CHECKOUT / name).exists()] == []
