"""A Kubernetes node: containerd, kubelet and kube-proxy on a machine that is linked to the control plane's bridge."""

from __future__ import annotations

import json
from dataclasses import dataclass
from pathlib import Path

from kubernetes import cgroups, images
from kubernetes.api import Api, wait
from kubernetes.machine import Machine
from kubernetes.programs import BIN, CNI_PLUGINS

NUMBERS = (1, 2, 3)
CONTROL_PLANE_ADDRESS = "10.200.0.1"
PODS = "10.244.0.0/16"

# kubelet insists on these values. It is shown files that hold them, and the host keeps its own.
_KUBELET_SYSCTLS = {
    "vm/overcommit_memory": 1,
    "vm/panic_on_oom": 0,
    "kernel/panic": 10,
    "kernel/panic_on_oops": 1,
    "kernel/keys/root_maxkeys": 1000000,
    "kernel/keys/root_maxbytes": 25000000,
}
_KUBELET = {
    "apiVersion": "kubelet.config.k8s.io/v1beta1",
    "kind": "KubeletConfiguration",
    "authentication": {"anonymous": {"enabled": True}, "webhook": {"enabled": False}},
    "authorization": {"mode": "AlwaysAllow"},
    "containerRuntimeEndpoint": "unix:///run/containerd/containerd.sock",
    "cgroupDriver": "cgroupfs",
    "protectKernelDefaults": True,
    "failSwapOn": False,
    "oomScoreAdj": 0,
    "resolvConf": "",
    "clusterDomain": "cluster.local",
    "clusterDNS": [CONTROL_PLANE_ADDRESS],  # nothing listens there unless an operator is installed
    "volumePluginDir": "/var/lib/kubelet/volume-plugins",
    "imageGCHighThresholdPercent": 100,
    "evictionHard": {"memory.available": "50Mi"},
}
_CONTAINERD = """
version = 2
disabled_plugins = ["io.containerd.internal.v1.opt"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "{pause}"
restrict_oom_score_adj = true
disable_apparmor = true
[plugins."io.containerd.grpc.v1.cri".cni]
bin_dir = "{plugins}"
conf_dir = "{folder}/cni"
"""


def address_of(number: int) -> str:
    return f"10.200.0.{10 + number}"


def pods_of(number: int) -> str:
    return f"10.244.{number}.0/24"


@dataclass(frozen=True)
class Node:
    number: int
    machine: Machine
    control_plane: Machine
    api: Api

    def start(self, image_archive: Path | None = None) -> None:
        """Boot the node. It keeps its disk from earlier boots, so it needs the images only once."""
        machine = self.machine
        machine.boot(within=self.control_plane)
        machine.shell(self._mounts(), str(machine.folder))
        self._connect()
        self._write_configuration()
        machine.spawn(["containerd", f"--config={machine.folder}/containerd.toml"])
        socket = Path(f"/proc/{machine.pid()}/root", "run/containerd/containerd.sock")
        wait(socket.exists, f"containerd: see {machine.folder}/containerd.log")
        if image_archive:
            self.import_images(image_archive)
        common = [f"--kubeconfig={self.api.admin}", f"--hostname-override={machine.name}"]
        own = [f"--config={machine.folder}/kubelet.json", f"--node-ip={address_of(self.number)}"]
        machine.spawn([str(BIN / "kubelet"), *common, *own])
        hands_off = ["--conntrack-max-per-core=0", "--oom-score-adj=0"]
        machine.spawn(
            [str(BIN / "kube-proxy"), *common, *hands_off, "--proxy-mode=nftables", f"--cluster-cidr={PODS}"]
        )

    def import_images(self, archive: Path) -> None:
        self.machine.run("ctr", "--namespace=k8s.io", "images", "import", str(archive), timeout_s=300)

    def _mounts(self) -> str:
        lines = [f'mkdir -p "$1/{name}"; mount --bind "$1/{name}" /var/{name}' for name in ("lib", "log")]
        for number, (name, value) in enumerate(_KUBELET_SYSCTLS.items()):
            lines.append(
                f"echo {value} >/run/sysctl{number}; mount --bind /run/sysctl{number} /proc/sys/{name}"
            )
        if cgroups.is_v2():
            lines.append(f"mount -t cgroup2 cgroup2 {cgroups.ROOT}")
        else:
            lines.append(f"mount -t tmpfs tmpfs {cgroups.ROOT}")
            for controllers, (point, _own) in cgroups.v1_hierarchies().items():
                lines.append(f"mkdir {point}; mount -t cgroup -o {controllers} cgroup {point}")
        return "\n".join([*lines, "mount --make-rshared /"])

    def _connect(self) -> None:
        """Link the node to the bridge. Pods reach the control plane by masquerade, so that needs no route back."""
        link = self.machine.name
        inner_pid = Path(f"/proc/{self.machine.pid()}/status").read_text().split("NSpid:")[1].split("\n")[0]
        self.control_plane.shell(
            f"ip link del {link} 2>/dev/null || true\n"  # the kernel removes a dead node's link with a delay
            f"ip link add {link} type veth peer name eth0 address 02:00:00:00:00:0{self.number}"
            f" netns {inner_pid.split()[-2]}\n"
            f"ip link set {link} master nodes up"
        )
        lines = [
            f"ip address add {address_of(self.number)}/24 dev eth0",
            "ip link set eth0 up",
            "echo 1 >/proc/sys/net/ipv4/ip_forward",
            *(
                f"ip route add {pods_of(other)} via {address_of(other)}"
                for other in NUMBERS
                if other != self.number
            ),
            "nft add table ip node",
            "nft add chain ip node out '{ type nat hook postrouting priority srcnat; }'",
            f"nft add rule ip node out ip saddr {PODS} ip daddr {CONTROL_PLANE_ADDRESS} masquerade",
        ]
        self.machine.shell("\n".join(lines))

    def _write_configuration(self) -> None:
        folder = self.machine.folder
        (folder / "kubelet.json").write_text(json.dumps(_KUBELET))
        (folder / "containerd.toml").write_text(
            _CONTAINERD.format(pause=images.PAUSE, plugins=CNI_PLUGINS, folder=folder)
        )
        addresses = {"type": "host-local", "subnet": pods_of(self.number), "routes": [{"dst": "0.0.0.0/0"}]}
        network = {"cniVersion": "0.4.0", "name": "pods", "plugins": [{"type": "ptp", "ipam": addresses}]}
        (folder / "cni").mkdir(exist_ok=True)
        (folder / "cni" / "pods.conflist").write_text(json.dumps(network))
