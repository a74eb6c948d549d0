"""The documentation site builds without a warning, and includes the generated reference."""

from __future__ import annotations

import re
import subprocess
import sys
from pathlib import Path

from checkout import CHECKOUT

from outlast._internal.frontends.cli.main import COMMANDS

SITE = CHECKOUT / "build/site"


def test_every_page_is_in_the_navigation() -> None:
    named = set(re.findall(r"[\w/-]+\.md", (CHECKOUT / "mkdocs.yml").read_text()))
    pages = {str(page.relative_to(CHECKOUT / "docs")) for page in (CHECKOUT / "docs").rglob("*.md")}
    assert pages <= named


def test_the_site_builds_with_every_page() -> None:
    """The build is strict, so a broken link fails it."""
    subprocess.run([sys.executable, "tools/docs_site.py"], cwd=CHECKOUT, check=True, timeout=120)
    zensical = Path(sys.executable).with_name("zensical")
    made = subprocess.run(
        [zensical, "build", "--strict", "--clean"], cwd=CHECKOUT, capture_output=True, text=True, timeout=300
    )
    assert made.returncode == 0, made.stdout + made.stderr
    pages = {
        page.relative_to(CHECKOUT / "docs").with_suffix("").as_posix()
        for page in (CHECKOUT / "docs").rglob("*.md")
    }
    for page in pages:
        assert (SITE / page.removesuffix("README") / "index.html").is_file(), page
    commands = (SITE / "reference/commands/index.html").read_text()
    assert all(f"outlast {name}" in commands for name in COMMANDS)
    assert "assert_no_lost_writes" in (SITE / "reference/python/index.html").read_text()
