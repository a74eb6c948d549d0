"""An unrendered template in an imported file is refused or warned of, unless its value is not needed."""

from dataclasses import replace
from pathlib import Path

import pytest
from tests.quick.translate.test_importers import imported

from outlast._internal.base.errors import ConfigError

PGPOOL = "backend_hostname0 = 'db1'\nbackend_hostname1 = 'db2'\n"


def pgpool_conf(folder: Path, more: str) -> Path:
    (folder / "pgpool.conf").write_text(PGPOOL + more)
    return folder / "pgpool.conf"


@pytest.mark.parametrize("line", ["backend_port1 = {{ port }}", "load_balance_mode = '<%= @balance %>'"])
def test_a_needed_value_that_is_a_template_is_refused_with_its_line(tmp_path, line):
    with pytest.raises(ConfigError, match=r"pgpool\.conf:3: .*is an unrendered template"):
        imported(pgpool_conf(tmp_path, f"{line}\n"))


def test_a_server_whose_address_is_a_template_gets_a_warning(tmp_path):
    warnings = imported(pgpool_conf(tmp_path, "backend_hostname2 = '{{ host }}'\n")).warnings
    assert [warning.at.line for warning in warnings if warning.at and "template" in warning.text] == [3]


def test_a_template_in_a_comment_or_a_password_changes_nothing(tmp_path):
    plain = imported(pgpool_conf(tmp_path, ""))
    found = imported(pgpool_conf(tmp_path, "# {{ ansible_managed }}\nsr_check_password = '{{ secret }}'\n"))
    assert (replace(found.spec, differences=plain.spec.differences), found.warnings) == (
        plain.spec,
        plain.warnings,
    )
    assert [one.decisive for one in set(found.spec.differences) - set(plain.spec.differences)] == [False]
