"""Fast-forward is refused before a lab starts wherever it cannot take effect."""

from __future__ import annotations

import pytest
from program import outlast_in_process

import outlast
from outlast._internal.base.config import load_cluster
from outlast._internal.base.errors import ConfigError
from outlast._internal.drill.faults.fast_forward import unavailable_reason
from outlast._internal.drill.faults.registry import fault
from outlast._internal.lab.hosts.state import labs_folder


@pytest.mark.parametrize(
    ("words", "reason"),
    [
        ("drill primary-power-off --system streaming", "not supported by streaming"),
        ("drill primary-partition", "powered off"),
        ("drill by-hand", "powered off"),
        ("drill alerts", "tests failure detection"),
        ("campaign switchover", "powered off"),
        ("campaign chaos", "chaos"),
        ("matrix --systems streaming,repmgr", "not supported by streaming"),
        ("suite partition", "powered off"),
    ],
)
def test_a_command_that_cannot_skip_detection_is_refused(words: str, reason: str) -> None:
    done = outlast_in_process(*words.split(), "--fast-forward")
    assert (done.code, done.out) == (64, ""), done.err
    assert reason in " ".join(done.err.split())
    assert [*labs_folder().iterdir()] == []


@pytest.mark.parametrize(
    ("name", "on"),
    [
        ("net_partition", "primary"),
        ("host_frozen", "primary"),
        ("process_kill", "primary"),
        ("host_restart", "primary"),
        ("host_power_off", "dcs-leader"),
    ],
)
def test_only_a_powered_off_node_can_be_fast_forwarded(name: str, on: str) -> None:
    assert "powered off" in str(unavailable_reason(load_cluster("patroni"), [(fault(name), on)]))


@pytest.mark.parametrize(
    ("arguments", "reason"),
    [
        ({"what": "streaming", "fast_forward": True}, "not supported"),
        ({"dsn": "host=127.0.0.1", "fast_forward": True}, "no fault"),
        ({"fast_forward": "perhaps"}, "True or False"),
    ],
)
def test_the_api_refuses_it_at_once(arguments: dict[str, object], reason: str) -> None:
    with pytest.raises(ConfigError, match=reason):
        outlast.cluster(**arguments)
