#!/bin/bash
# Run a command under Debian's own kernel, in QEMU, on this machine's files. usage: stock_kernel.sh COMMAND...
# That kernel has netem and only cgroup v2, like most users' kernels and unlike many CI machines'. The guest has no
# network and cannot write to this machine. It requires root on Debian for x86-64, and these packages:
# qemu-system-x86 busybox-static cpio kmod.
# Set ACCEL=tcg to run without KVM.
set -euo pipefail

kernel=${OUTLAST_CACHE:-$HOME/.cache/outlast}/stock-kernel
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

if [ ! -d "$kernel" ]; then
  (cd "$work" && apt-get download -qq "$(apt-cache depends linux-image-amd64 | awk '/Depends/ {print $2}')")
  dpkg-deb --extract "$work"/*.deb "$work/kernel"
  depmod --basedir "$work/kernel" "$(ls "$work/kernel/lib/modules")"
  mkdir -p "$(dirname "$kernel")"
  mv "$work/kernel" "$kernel"
fi
release=$(ls "$kernel/lib/modules")

mkdir -p "$work"/initrd/{modules,machine,changes,new}
cp /bin/busybox "$work/initrd"
modprobe --dirname "$kernel" --set-version "$release" --show-depends --all virtio_pci 9pnet_virtio 9p overlay |
  awk '/^insmod/ && !seen[$2]++ {printf "%s %02d.ko\n", $2, NR}' |
  while read -r module name; do cp "$module" "$work/initrd/modules/$name"; done

cat >"$work/initrd/init" <<'END'
#!/busybox sh
for module in /modules/*; do /busybox insmod "$module"; done
/busybox mount -t 9p -o ro,trans=virtio,cache=loose,msize=512000 machine /machine
/busybox mount -t tmpfs tmpfs /changes
/busybox mkdir /changes/upper /changes/work
/busybox mount -t overlay -o lowerdir=/machine,upperdir=/changes/upper,workdir=/changes/work overlay /new
/busybox cp /guest /new/guest
exec /busybox switch_root /new /bin/bash /guest
END
chmod +x "$work/initrd/init"

cat >"$work/initrd/guest" <<END
export PATH=${PATH@Q} HOME=${HOME@Q} LANG=C.UTF-8 TMPDIR=/var/tmp
mount -t proc proc /proc
mount -t sysfs sysfs /sys
mount -t devtmpfs devtmpfs /dev
mount -t cgroup2 -o nsdelegate cgroup2 /sys/fs/cgroup
mkdir -p /dev/shm /lib/modules
for folder in /run /dev/shm /var/tmp; do mount -t tmpfs tmpfs \$folder; done
mount --bind ${kernel@Q}/lib/modules /lib/modules
ln -s /proc/self/fd /dev/fd
modprobe --all loop ext4 crc32c_generic
ip link set lo up
# Create the control groups that systemd would create for a login session.
mkdir -p /sys/fs/cgroup/user.slice/session.scope
echo +io +memory >/sys/fs/cgroup/cgroup.subtree_control
echo +memory >/sys/fs/cgroup/user.slice/cgroup.subtree_control
echo \$\$ >/sys/fs/cgroup/user.slice/session.scope/cgroup.procs
cd ${PWD@Q} && ${*@Q}
echo \$? >/dev/ttyS1
busybox poweroff -f
END
(cd "$work/initrd" && find . | cpio --quiet --create --format newc) >"$work/initrd.cpio"

qemu-system-x86_64 -machine "accel=${ACCEL:-kvm:tcg}" -cpu max -smp 2 -m 4G -nodefaults -display none -no-reboot \
  -serial stdio -serial "file:$work/status" -kernel "$kernel/boot/vmlinuz-$release" -initrd "$work/initrd.cpio" \
  -append "console=ttyS0 loglevel=1 panic=-1 mitigations=off" \
  -virtfs local,path=/,mount_tag=machine,security_model=none,readonly=on,multidevs=remap </dev/null
status=$(tr -dc 0-9 <"$work/status")
exit "${status:-125}"
