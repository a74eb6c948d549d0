"""Tests each result that the README and the docs claim for a command. It takes minutes, so ``make proof`` runs it."""

from __future__ import annotations

import os

import pytest
from claims import CLAIMS, Claim
from program import outlast
from skips import require

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("claim", CLAIMS, ids=[claim.words for claim in CLAIMS])
def test_each_documented_claim_holds(claim: Claim) -> None:
    require("root, for a disk of each node's own" if claim.root and os.geteuid() != 0 else None)
    done = outlast(*claim.words.split(), "--json", timeout_s=claim.took_s)
    assert done.code == claim.code, done.out or done.err
    assert claim.holds(done.json), done.out
