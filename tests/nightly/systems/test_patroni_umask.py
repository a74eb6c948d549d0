"""Using Patroni's code does not make the files that Outlast writes afterwards private."""

from __future__ import annotations

import subprocess
import sys

import pytest
from checkout import CHECKOUT

PATRONI_YML = CHECKOUT / "examples/imports/compose/patroni.yml"
SCRIPT = """
import asyncio, os, sys
from outlast._internal.assess.plan import plan_of
from outlast._internal.assess.request import AssessmentRequest
from outlast._internal.assess.sources.subject import read_subject

os.umask(0o022)
subject = asyncio.run(read_subject([sys.argv[1]], settings=["patroni.failsafe_mode=true"]))
plan_of(AssessmentRequest(spec=subject.spec, seed=1, replay=""))
print("patroni.file_perm" in sys.modules, oct(os.umask(0)))
"""


@pytest.mark.parametrize("source", [str(PATRONI_YML), "patroni"], ids=["file", "preset"])
def test_reading_a_cluster_keeps_the_umask(source: str) -> None:
    done = subprocess.run([sys.executable, "-c", SCRIPT, source], capture_output=True, text=True, check=False)
    assert done.stdout == "True 0o22\n", done.stderr
