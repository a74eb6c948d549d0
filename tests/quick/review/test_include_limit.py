"""The review names the included files that it does not read."""

from pathlib import Path

import pytest
from sound_clusters import write_cluster

from outlast._internal.base.config.formats.base import INCLUDED_MAX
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
