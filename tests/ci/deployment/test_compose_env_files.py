"""Docker Compose judges how Outlast reads its env files."""

import json
import subprocess

import pytest
from daemon import need_compose

from outlast._internal.base.errors import ConfigError
from outlast._internal.deployment.compose.variables import read_env_file

ACCEPTED = [
    "export A = one # comment\nB: two\nC=x#y\nD=\nE= # not a comment\n",
    r"""A='Ann\'s shop'""" "\n" r"""B='a\\'""" "\n" r"""C='\n ${A}'""",
    r'''A="tab\t bell\a quote\" slash\\ dollar\$B octal\0101 other\q"''',
    "A=\"two\nlines\" # comment\nB='three\n\nlines'\r\nC=x\r\n",
    "A=\"x\" B='y' C=z\n",
    'A="x"y\nB=1\n',
    "A=1\nB=$A${A}$$A${NONE:-d}${A:+e}\nA=2\n",
    "UNSET\n\n  # comment\n\ta.b-c[0]=1\nA=it's\nB=x\t#y\n",
]
REJECTED = ['A="x"!\n', 'A="open\nB=1\n', "A='Ann's shop'\n", "; comment\nA=1\n", "set -a\nA=1\n", "A=${\n"]


def read_by_compose(directory, text, file_format=""):
    """Return the variables that a service gets from an env file, or None if Compose rejects the file."""
    need_compose()
    (directory / "variables").write_bytes(text.encode())
    service = {"image": "none", "env_file": [{"path": "variables", "format": file_format}]}
    (directory / "compose.yaml").write_text(json.dumps({"name": "test", "services": {"db": service}}))
    command = ["docker-compose", "config", "--format", "json"]
    done = subprocess.run(command, cwd=directory, capture_output=True, text=True, timeout=60, check=False)
    if done.returncode:
        return None
    variables = json.loads(done.stdout)["services"]["db"]["environment"]
    return {name: value.replace("$$", "$") for name, value in variables.items()}  # the output doubles each $


@pytest.mark.parametrize("text", ACCEPTED)
def test_the_values_are_those_of_compose(tmp_path, text):
    expected = read_by_compose(tmp_path, text)
    assert read_env_file(tmp_path / "variables", {}) == expected


def test_the_values_of_a_raw_file_are_those_of_compose(tmp_path):
    expected = read_by_compose(tmp_path, "# note\nA='x\nB=\"$A\" # y\n  C=z'\n", "raw")
    assert read_env_file(tmp_path / "variables", {}, raw=True) == expected


@pytest.mark.parametrize("text", REJECTED)
def test_a_file_that_compose_rejects_is_refused(tmp_path, text):
    assert read_by_compose(tmp_path, text) is None
    with pytest.raises(ConfigError) as raised:
        read_env_file(tmp_path / "variables", {})
    assert raised.value.line == 1


def test_all_values_together_cannot_grow_without_a_bound(tmp_path):
    lines = [f"A={'x' * 100_000}", *(f"V{number}=$A" for number in range(10_000))]
    (tmp_path / "variables").write_text("\n".join(lines))
    with pytest.raises(ConfigError, match="exceeds 1 MiB"):
        read_env_file(tmp_path / "variables", {})
