"""keepalived finds a tracked script exactly if our model does, however the file is written."""

import subprocess

import pytest
from skips import needs

from outlast._internal.base.config.importers.base import Source
from outlast._internal.deployment.formats.keepalived import parse_keepalived
from outlast._internal.deployment.model.keepalived import KeepalivedConfig
from outlast._internal.places.as_written.software.programs import locate

SCRIPT = 'vrrp_script up {\n  script "/bin/true"\n}\n'
INSTANCE = """\
vrrp_instance a {
  interface lo
  virtual_router_id 1
  virtual_ipaddress { 192.0.2.10/24 brd 192.0.2.255 }
  track_script {
    up
  }
}
"""
FILES = [
    SCRIPT + INSTANCE,
    INSTANCE + SCRIPT,
    SCRIPT.replace(" up ", ' "up"') + INSTANCE,
    SCRIPT.replace(" up ", " 'up' ") + INSTANCE,
    SCRIPT.replace(" up {", " up#{\n! }\n{") + INSTANCE,
    SCRIPT.replace("true", "true # }") + INSTANCE,
    SCRIPT.replace("\n", " ") + INSTANCE,
    SCRIPT.replace("vrrp", "! vrrp") + INSTANCE,
    SCRIPT + INSTANCE.replace("    up", '    "up" weight -5 ! down'),
    SCRIPT + INSTANCE.replace("    up", "    Up"),
    SCRIPT + INSTANCE.replace("    up", "@db1 up\n@db2 down"),
    SCRIPT + INSTANCE.replace("    up", "@^db1 up\n@^db2 down"),
    "$NAME=up\n" + SCRIPT + INSTANCE.replace("    up", "    $NAME"),
    "$END=p\n" + SCRIPT + INSTANCE.replace("    up", "    u${END}"),
    "$UNUSED= \\\n" + SCRIPT.replace("\n", " \\\n", 2) + INSTANCE,
    "include conf.d/*.conf\n" + INSTANCE,
    INSTANCE + "include conf.d/up.conf\n",
]


@needs("keepalived")
@pytest.mark.parametrize("text", FILES, ids=range(len(FILES)))
def test_keepalived_agrees_on_whether_a_script_is_tracked(tmp_path, text):
    main, included = tmp_path / "keepalived.conf", tmp_path / "conf.d/up.conf"
    included.parent.mkdir()
    included.write_text(SCRIPT)
    main.write_text(text)
    argv = [locate("keepalived"), "--config-test", "--config-id", "db1", "-f", main]
    output = subprocess.run(argv, capture_output=True, text=True, check=False).stderr

    sources = {str(path): Source(str(path), path.read_text()) for path in (main, included)}
    (instance,) = KeepalivedConfig(parse_keepalived(str(main), sources, sources.get, "db1")).instances
    (tracked,) = instance.tracked_scripts
    assert instance.addresses == ["192.0.2.10"]
    assert (tracked.script is None or tracked.is_defined_late) == ("not found, ignoring" in output), output
