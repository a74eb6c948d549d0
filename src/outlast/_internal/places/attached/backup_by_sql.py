"""Lists pg_autoctl's ``backup_directory`` through a node's server, where there is no shell access."""

from __future__ import annotations

from typing import Final

from outlast._internal.base.errors import ClusterError
from outlast._internal.deployment.remote import printable
from outlast._internal.places.attached.cluster import AttachedServers

# pg_autoctl is the postmaster's parent, and its environment locates its file. Both can hold passwords, so the server
# picks out the path, and sends nothing else of them.
_CONTENT: Final = r"""
SELECT directory, ARRAY(SELECT name FROM pg_ls_dir(directory, true, false) AS name ORDER BY name LIMIT 20)
FROM substring(pg_read_file('/proc/self/status', 0, 65536), 'PPid:\s*(\d+)') AS postmaster,
  substring(pg_read_file('/proc/' || postmaster || '/status', 0, 65536), 'PPid:\s*(\d+)') AS keeper,
  encode(pg_read_binary_file('/proc/' || keeper || '/environ', 0, 1048576), 'escape') AS escaped,
  replace(escaped, '\000', chr(10)) AS environment,
  coalesce(substring(environment, '(?n)^XDG_CONFIG_HOME=(.+)$'),
    substring(environment, '(?n)^HOME=(.+)$') || '/.config') AS home,
  pg_read_file(home || '/pg_autoctl' || current_setting('data_directory') || '/pg_autoctl.cfg', 0, 1048576) AS config,
  regexp_matches(config, '^[ \t]*backup_directory[ \t]*=[ \t]*(/.*)$', 'gni') AS line,
  rtrim(line[1], E' \t\r') AS directory
"""


async def list_backup_directory(cluster: AttachedServers, node: str) -> dict[str, list[str]]:
    """Return the first names in a node's directory, by its path. Raises ClusterError."""
    content = {}
    for directory, names in await cluster.survey_node(node, _CONTENT):
        content[directory] = [printable(name) for name in names]
    if not content:
        raise ClusterError("its server found no pg_autoctl.cfg that names the directory")
    return content
