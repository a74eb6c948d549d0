"""Boots this machine's systemd for a moment, with only a test's units, on a throwaway root with no route out."""

import subprocess

from offline import write_files
from unit_cases import UNITS

_TARGETS = ("sysinit", "basic", "timers", "shutdown", "local-fs")
_JUDGE = """\
[Unit]
Wants=timers.target
SuccessAction=exit-force
FailureAction=exit-force
[Service]
Type=oneshot
ExecStart=/bin/sh -c 'sh /judge.sh > /judge.out 2>&1'
"""
_BOOT = f"""
mount -t tmpfs tmpfs /run
mkdir /run/changes /run/scratch /run/image
mount -t overlay overlay -o lowerdir=/,upperdir=/run/changes,workdir=/run/scratch /run/image
rm -rf /run/image/{UNITS}
cp -r "$1/." /run/image
mount -t cgroup2 cgroup2 /sys/fs/cgroup
cgroup=/sys/fs/cgroup/outlast-systemd-$$
mkdir $cgroup
trap 'find $cgroup -depth -type d -exec rmdir {{}} +' EXIT
(
  echo $BASHPID > $cgroup/cgroup.procs
  exec timeout -k 5 100 systemd-nspawn --quiet --boot --keep-unit --register=no --directory=/run/image \\
    --private-network --resolv-conf=off --timezone=off --link-journal=no --console=pipe --kill-signal=KILL \\
    --capability=CAP_BPF --system-call-filter=bpf --machine=judge \\
    --rlimit="NOFILE=1024:$(ulimit -Hn)" --rlimit=MEMLOCK=65536 --setenv=SYSTEMD_UNIT_PATH=/{UNITS} \\
    -- --unit=judge.service >&2
)
cat /run/image/judge.out
"""


def run_under_systemd(directory, files, script):
    """Return the output of shell code that runs as root once systemd has booted with these files."""
    targets = {f"{UNITS}/{name}.target": "[Unit]\nDefaultDependencies=no\n" for name in _TARGETS}
    write_files(directory, {**targets, **files, f"{UNITS}/judge.service": _JUDGE, "judge.sh": script})
    done = subprocess.run(
        ["unshare", "--mount", "--net", "bash", "-ec", _BOOT, "boot", str(directory)],
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=120,
        check=False,
    )
    assert done.returncode == 0, done.stderr
    return done.stdout
