"""Stands in for the softdog module, which a container cannot load. "modprobe softdog" starts it on a machine.

/dev/watchdog becomes a pseudo-terminal: a character device, root's and 0600, like the real one. Any byte arms it, "V"
disarms it, and a byte above 128 sets the timeout. softdog_ioctl.py sends those bytes for Patroni's ioctls.
"""

import os
import select
import subprocess
import tty
from pathlib import Path

DEVICE = Path("/dev/watchdog")

reader, writer = os.openpty()
tty.setraw(writer)
os.fchown(writer, 0, 0)
os.fchmod(writer, 0o600)
DEVICE.touch()
subprocess.run(["mount", "--bind", os.ttyname(writer), DEVICE], check=True)
if os.fork():
    os._exit(0)  # modprobe returns once the device exists

timeout_s, is_armed = 60, False
while select.select([reader], [], [], timeout_s if is_armed else None)[0]:
    for byte in os.read(reader, 100):
        is_armed = byte != ord("V")
        if byte > 128:
            timeout_s = byte - 128
subprocess.run(["ip", "link", "set", "eth0", "down"], check=False)
subprocess.run(["systemctl", "reboot", "--force", "--force"], check=False)
