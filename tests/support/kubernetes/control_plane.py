"""Credentials and command lines of etcd, the API server, the controller manager and the scheduler."""

from __future__ import annotations

import secrets
from urllib.parse import urlsplit

import trustme

from kubernetes.api import Api
from kubernetes.programs import BIN

SERVICES = "10.96.0.0/16"
API_SERVICE = "10.96.0.1"


def write_credentials(api: Api) -> None:
    authority = trustme.CA()
    authority.cert_pem.write_to_path(api.folder / "ca.pem")
    server = authority.issue_cert(urlsplit(api.url).hostname, API_SERVICE, "kubernetes.default.svc")
    server.cert_chain_pems[0].write_to_path(api.folder / "server.pem")
    server.private_key_pem.write_to_path(api.folder / "server.key")
    authority.issue_cert("accounts.test").private_key_pem.write_to_path(api.folder / "accounts.key")
    token = secrets.token_hex(16)
    (api.folder / "admin.token").write_text(token)
    (api.folder / "tokens.csv").write_text(f"{token},admin,admin,system:masters\n")
    api.write_kubeconfig("admin", token)


def etcd(api: Api, port: int = 2379, peer_port: int = 2380) -> list[str]:
    return [
        str(BIN / "etcd"),
        f"--data-dir={api.folder}/etcd",
        f"--listen-client-urls=http://127.0.0.1:{port}",
        f"--advertise-client-urls=http://127.0.0.1:{port}",
        f"--listen-peer-urls=http://127.0.0.1:{peer_port}",
        "--unsafe-no-fsync",
    ]


def api_server(api: Api, etcd_port: int = 2379) -> list[str]:
    address = urlsplit(api.url)
    return [
        str(BIN / "kube-apiserver"),
        f"--etcd-servers=http://127.0.0.1:{etcd_port}",
        f"--bind-address={address.hostname}",
        f"--advertise-address={address.hostname}",
        f"--secure-port={address.port}",
        f"--tls-cert-file={api.folder}/server.pem",
        f"--tls-private-key-file={api.folder}/server.key",
        f"--token-auth-file={api.folder}/tokens.csv",
        "--authorization-mode=RBAC",
        "--service-account-issuer=https://kubernetes.default.svc",
        f"--service-account-key-file={api.folder}/accounts.key",
        f"--service-account-signing-key-file={api.folder}/accounts.key",
        f"--service-cluster-ip-range={SERVICES}",
        "--kubelet-preferred-address-types=InternalIP",
        "--allow-privileged",
        "--enable-aggregator-routing",  # there is no kube-proxy beside it, so it calls a webhook's pod directly
    ]


def controller_manager(api: Api) -> list[str]:
    return [
        str(BIN / "kube-controller-manager"),
        *_single_instance(api),
        f"--root-ca-file={api.folder}/ca.pem",
        f"--service-account-private-key-file={api.folder}/accounts.key",
        f"--flex-volume-plugin-dir={api.folder}/volume-plugins",
    ]


def scheduler(api: Api) -> list[str]:
    return [str(BIN / "kube-scheduler"), *_single_instance(api)]


def _single_instance(api: Api) -> list[str]:
    return [f"--kubeconfig={api.admin}", "--leader-elect=false", "--secure-port=0"]
