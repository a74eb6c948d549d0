"""A value with which a workload could not run is refused before anything starts."""

import pytest

from outlast._internal.base.errors import ConfigError
from outlast._internal.drill.workloads import WORKLOADS


@pytest.mark.parametrize(
    ("workload", "name", "bad", "good"),
    [
        ("register", "keys", 0, 1),
        ("kv", "key_ms", 0, 1),
        ("list-append", "mops_max", 0, 1),
        ("long-fork", "slice_ms", 0, 1),
        ("log", "partitions", 0, 1),
        ("healthcare", "reads_percent", 101, 100),
    ],
)
def test_a_value_outside_the_range_is_refused(workload, name, bad, good):
    assert WORKLOADS[workload].resolve({name: good})[name] == good
    with pytest.raises(ConfigError) as refused:
        WORKLOADS[workload].resolve({name: bad})
    assert refused.value.key == f"workload.{workload}.{name}"
