"""Every module of a release can be imported under its old name."""

import subprocess
import sys
from importlib import import_module
from pathlib import Path

import pytest

from outlast.moved import successors
from outlast.pace import scaled

RELEASED = (Path(__file__).parents[2] / "support/released/modules.txt").read_text().split()


def python(*arguments):
    return subprocess.run([sys.executable, *arguments], capture_output=True, text=True, timeout=scaled(120))


def test_every_released_module_can_be_imported():
    assert len(RELEASED) > 700
    done = python("-c", "import importlib, sys; [*map(importlib.import_module, sys.argv[1:])]", *RELEASED)
    assert (done.returncode, done.stderr) == (0, "")


def test_the_table_points_at_modules_that_exist():
    for name in {name for names in successors().values() for name in names}:
        assert import_module(name.partition(":")[0]).__spec__.origin.endswith(".py"), name


def test_a_module_that_moved_is_one_object_under_both_names():
    import outlast.systems.patroni.watchdog

    from outlast.faults import net_loss

    assert net_loss is import_module("outlast.faults.network.net_loss")
    assert outlast.systems.patroni.watchdog is import_module("outlast.plugins.patroni.watchdog")


def test_a_module_that_became_a_package_keeps_its_names():
    from outlast.checkers.availability import Availability

    assert Availability is import_module("outlast.checkers.availability.share").Availability


def test_a_program_runs_under_its_old_name():
    """A lab that an earlier release started has such command lines in its files."""
    old = python("-m", "outlast.systems.pgpool.command")
    new = python("-m", "outlast.plugins.pgpool.command")
    assert new.returncode != 0
    assert (old.returncode, old.stderr.splitlines()[-1]) == (new.returncode, new.stderr.splitlines()[-1])


def test_a_module_that_never_existed_is_not_found():
    with pytest.raises(ModuleNotFoundError):
        import_module("outlast.systems.patroni.nonsense")
