"""A real control plane on the loopback interface. It has no nodes, so `update_pods` writes the status of pods."""

import json
import random
import socket
import ssl
import subprocess
import time
import urllib.error
import urllib.request
from collections.abc import Callable, Sequence
from contextlib import ExitStack, suppress
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from common import Setup, environment, must_run

TOKEN = "token-of-admin"

# Pods whose image has this tag never become ready.
BROKEN_TAG = "broken"

# Enough for a busy machine. The usual wait is a few seconds.
DEADLINE_SECONDS = 120

# Below the ephemeral ports, which a mock or a client could take before the server listens.
UNUSED_PORTS = iter(random.sample(range(20000, 32000), 100))

Object = dict[str, Any]


class ControlPlane:
    def __init__(self, setup: Setup, directory: Path, processes: ExitStack) -> None:
        self.setup = setup
        self.directory = directory
        self.processes = processes
        self.port = free_port()
        self.kubeconfig = directory / "kubeconfig"
        self.certificate = directory / "certificates/apiserver.crt"
        self.tls: ssl.SSLContext | None = None
        # Only pods with this text in their name start.
        self.starting_pods = ""

    def start(self) -> None:
        self.write_configuration()
        etcd = f"http://127.0.0.1:{free_port()}"
        peer = f"http://127.0.0.1:{free_port()}"
        etcd_flags = [
            *(
                "--data-dir=etcd",
                "--unsafe-no-fsync",
                f"--listen-client-urls={etcd}",
                f"--advertise-client-urls={etcd}",
            ),
            *(
                f"--listen-peer-urls={peer}",
                f"--initial-advertise-peer-urls={peer}",
                f"--initial-cluster=default={peer}",
            ),
        ]
        self.spawn(self.setup.tools / "etcd", etcd_flags)
        api_server_flags = [
            *(f"--etcd-servers={etcd}", f"--secure-port={self.port}", "--bind-address=127.0.0.1"),
            *("--cert-dir=certificates", "--token-auth-file=tokens.csv", "--service-cluster-ip-range=10.96.0.0/16"),
            *("--service-account-key-file=account.key", "--service-account-signing-key-file=account.key"),
            *("--service-account-issuer=https://kubernetes.default.svc", "--disable-admission-plugins=ServiceAccount"),
        ]
        self.spawn(self.setup.tools / "kube-apiserver", api_server_flags)
        if not wait_until(self.is_ready):
            raise RuntimeError(f"the API server is not ready; see the logs in {self.directory}")
        controller_flags = [
            *(f"--kubeconfig={self.kubeconfig}", "--leader-elect=false", "--secure-port=0"),
            *("--controllers=deployment,replicaset,garbagecollector,endpointslice", "--kube-api-qps=500"),
        ]
        self.spawn(self.setup.tools / "kube-controller-manager", controller_flags)

    def write_configuration(self) -> None:
        must_run(self.setup, ["openssl", "genrsa", "-out", "account.key", "2048"], self.directory)
        (self.directory / "tokens.csv").write_text(f"{TOKEN},admin,admin,system:masters\n")
        cluster = {"server": f"https://127.0.0.1:{self.port}", "certificate-authority": str(self.certificate)}
        kubeconfig = {
            "apiVersion": "v1",
            "kind": "Config",
            "current-context": "compare",
            "clusters": [{"name": "compare", "cluster": cluster}],
            "users": [{"name": "admin", "user": {"token": TOKEN}}],
            "contexts": [{"name": "compare", "context": {"cluster": "compare", "user": "admin"}}],
        }
        self.kubeconfig.write_text(json.dumps(kubeconfig))

    def spawn(self, program: Path, arguments: Sequence[str]) -> subprocess.Popen[bytes]:
        """Starts a program that ends with the control plane."""
        with (self.directory / f"{program.name}.log").open("a") as log:
            command = [str(program), *arguments]
            process = subprocess.Popen(command, cwd=self.directory, env=environment(self.setup), stdout=log, stderr=log)
        self.processes.callback(process.wait)
        self.processes.callback(process.kill)
        return process

    def is_ready(self) -> bool:
        try:
            self.tls = ssl.create_default_context(cafile=self.certificate)
            self.request("GET", "/readyz")
        except OSError:
            return False
        return True

    def request(
        self, method: str, path: str, body: Object | None = None, media_type: str = "application/json"
    ) -> bytes:
        headers = {"authorization": f"Bearer {TOKEN}", "content-type": media_type}
        content = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(f"https://127.0.0.1:{self.port}{path}", content, headers, method=method)
        no_proxy = urllib.request.ProxyHandler({})
        opener = urllib.request.build_opener(no_proxy, urllib.request.HTTPSHandler(context=self.tls))
        with opener.open(request, timeout=DEADLINE_SECONDS) as response:
            return bytes(response.read())

    def items(self, path: str) -> list[Object]:
        return list(json.loads(self.request("GET", path))["items"])

    def apply(self, manifest: Object, manager: str) -> None:
        group = "/api/v1" if manifest["apiVersion"] == "v1" else f"/apis/{manifest['apiVersion']}"
        metadata = manifest["metadata"]
        scope = f"/namespaces/{metadata['namespace']}" if "namespace" in metadata else ""
        path = f"{group}{scope}/{manifest['kind'].lower()}s/{metadata['name']}?fieldManager={manager}&force=true"
        self.request("PATCH", path, manifest, "application/apply-patch+yaml")

    def update_pods(self) -> None:
        for pod in self.items("/api/v1/pods?fieldSelector=status.phase=Pending"):
            if self.starting_pods not in pod["metadata"]["name"]:
                continue
            path = f"/api/v1/namespaces/{pod['metadata']['namespace']}/pods/{pod['metadata']['name']}/status"
            try:
                self.request("PATCH", path, {"status": running_status(pod)}, "application/merge-patch+json")
            except urllib.error.HTTPError as error:
                # The pod may have been deleted since the list.
                if error.code != 404:
                    raise


def running_status(pod: Object) -> Object:
    now = datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
    containers = pod["spec"]["containers"]
    is_ready = not any(container["image"].endswith(f":{BROKEN_TAG}") for container in containers)
    running = {"imageID": "", "ready": is_ready, "restartCount": 0, "state": {"running": {"startedAt": now}}}
    return {
        "phase": "Running",
        "podIP": "127.0.0.2",
        "conditions": [{"type": "Ready", "status": str(is_ready), "lastTransitionTime": now}],
        "containerStatuses": [{"name": each["name"], "image": each["image"], **running} for each in containers],
    }


def free_port() -> int:
    for port in UNUSED_PORTS:
        with suppress(OSError), socket.create_server(("127.0.0.1", port)):
            return port
    raise RuntimeError("no free port found")


def wait_until(condition: Callable[[], bool]) -> bool:
    """Returns False after the deadline."""
    deadline = time.monotonic() + DEADLINE_SECONDS
    while not condition():
        if time.monotonic() > deadline:
            return False
        time.sleep(0.3)
    return True
