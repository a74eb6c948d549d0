"""The main commands work with their default options, as far as the first write.

Do not add an option to make a test faster. test_more_default_options.py has the other commands, and
tests/ci/systems/test_balancers.py runs the cluster manager with its defaults.
"""

from collections.abc import Iterator
from pathlib import Path

import pytest
from first_write import labs_removed, run_to_first_write

pytestmark = [pytest.mark.lab, pytest.mark.timeout(600)]


@pytest.fixture(autouse=True)
def _empty_directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    monkeypatch.chdir(tmp_path)
    with labs_removed():
        yield


@pytest.mark.parametrize("line", ["soak", "suite failover", "chaos"])
def test_a_command_reaches_its_first_write_and_ends_cleanly_on_ctrl_c(line: str) -> None:
    run_to_first_write(line)
