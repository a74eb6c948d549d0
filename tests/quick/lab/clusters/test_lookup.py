"""Which lab a command means when none is named."""

from __future__ import annotations

import json

import pytest

from outlast._internal.base.errors import ConfigError
from outlast._internal.lab.clusters import lookup
from outlast._internal.lab.hosts.agent.lab import STATE_NAME


def record_lab(name: str, *, released: bool) -> None:
    lookup.lab_folder(name).mkdir()
    (lookup.lab_folder(name) / STATE_NAME).write_text(json.dumps({"released": released}))


def test_the_users_lab_is_preferred_to_a_drills_lab() -> None:
    record_lab("drill", released=False)
    assert lookup.the_lab(None) == "drill"
    record_lab("mine", released=True)
    lookup.lab_folder("being-made").mkdir()
    assert lookup.the_lab(None) == "mine"
    assert lookup.the_lab("drill") == "drill"
    record_lab("yours", released=True)
    with pytest.raises(ConfigError, match=r"several labs are running: mine, yours$"):
        lookup.the_lab(None)
