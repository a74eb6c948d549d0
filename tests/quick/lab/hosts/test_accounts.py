"""A lab's passwd and group files name the servers' user, whatever the machine's say."""

import pytest

from outlast._internal.lab.hosts.accounts import with_entry

ENTRY = b"postgres:x:1000:1000::/tmp:/bin/sh"
ROOT = b"root:x:0:0:root:/root:/bin/bash"


@pytest.mark.parametrize(
    "other",
    [
        b"",
        b"\nada:x:1000:1000::/home/ada:/bin/sh\n",
        b"\npostgres:x:105:109::/var/lib/postgresql:/bin/bash\n",
    ],
    ids=["no such uid", "another user has the uid", "another uid has the name"],
)
def test_the_servers_user_is_the_only_one_with_its_name_or_uid(other):
    assert with_entry(ROOT + other, ENTRY).splitlines() == [ENTRY, ROOT]


def test_other_accounts_stay_as_they_are():
    others = [b"zo\xe9:x:1001:1000::/home/zoe:/bin/sh", b"# a comment", b"+"]
    assert with_entry(b"\n".join(others), ENTRY).splitlines() == [ENTRY, *others]
