"""No limit drops a file in silence."""

from pathlib import Path

import pytest
from sound_clusters import write_cluster

from outlast._internal.base.config.formats.base import INCLUDED_MAX
from outlast._internal.base.config.importers.base import At
from outlast._internal.base.errors import ConfigError
from outlast._internal.deployment.compose import container_files
from outlast._internal.deployment.compose.variables import Text
from outlast._internal.review.files import review_clusters


@pytest.mark.parametrize(
    ("cluster", "main", "directive"),
    [
        ("repmgr by host", "postgresql.conf", "include_dir 'more'"),
        ("repmgr by host", "repmgr.conf", "include_dir 'more'"),
        ("by host", "keepalived.conf", "include /etc/keepalived/more/*.conf"),
        ("by host", "pgbouncer.ini", "%include more/{number}.conf"),
    ],
)
@pytest.mark.parametrize("count", [INCLUDED_MAX, INCLUDED_MAX + 2])
def test_files_beyond_the_limit_are_an_error_and_are_not_listed_as_read(
    tmp_path, cluster, main, directive, count
):
    write_cluster(tmp_path, cluster)
    (file,) = tmp_path.glob(f"db1/**/{main}")
    file.with_name("more").mkdir()
    numbers = range(100, 100 + count)
    for number in numbers:
        (file.with_name("more") / f"{number}.conf").write_text("# A part\n")
    directives = dict.fromkeys(directive.format(number=number) for number in numbers)
    file.write_text("\n".join([file.read_text(), *directives, ""]))
    review, last = review_clusters([str(tmp_path)]), f"{numbers[-1]}.conf"
    errors = [item.summary for item in review.items if item.severity == "error"]
    if count == INCLUDED_MAX:
        assert not errors
    else:
        assert [last in summary for summary in errors] == [True]
        assert [record.state for record in review.files if Path(record.file).name == last] == ["skipped"]


def test_a_large_mounted_directory_is_listed_in_full_or_refused(tmp_path, monkeypatch):
    for number in range(300):
        (tmp_path / f"{number}.conf").touch()
    mount = Text(str(tmp_path), At("compose.yml", 1, "volumes"))
    assert len(container_files.mounted_files(mount, "/etc/more")) == 300
    monkeypatch.setattr(container_files, "FOLDER_ENTRIES_MAX", 299)
    with pytest.raises(ConfigError, match="more than 299 entries"):
        container_files.mounted_files(mount, "/etc/more")
