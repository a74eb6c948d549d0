"""A lab is blamed only for those of pgBackRest's refusals that another release may not repeat."""

import pytest

from outlast._internal.deployment.hosts import Stack, StackHost
from outlast._internal.places.as_written.running.pgbackrest_errors import doubt_about


@pytest.mark.parametrize(
    ("option", "is_doubted"), [("keep_data=True", False), ("scope=shop", False), ("repo1-block", True)]
)
def test_no_release_accepts_the_options_that_patroni_adds(option, is_doubted):
    host = StackHost("db1", [])
    error = f"ERROR: [031]: invalid option '--{option}'"
    assert bool(doubt_about(Stack("prod", [host]), host, error, "2.45")) == is_doubted
