"""The source uses no call that a supported build of Python lacks."""

import re

from checkout import CHECKOUT

SOURCE = CHECKOUT / "src"
NOT_IN_CONDAS_PYTHON = re.compile(
    r"\b(os\.(pidfd_open|memfd_create|copy_file_range)|signal\.pidfd_send_signal)\("
)


def test_calls_that_condas_python_lacks_are_made_through_our_wrappers():
    users = [path.name for path in SOURCE.rglob("*.py") if NOT_IN_CONDAS_PYTHON.search(path.read_text())]
    assert users == [
        "remote_agent.py"
    ]  # a single file that runs on other machines, with a fallback of its own
