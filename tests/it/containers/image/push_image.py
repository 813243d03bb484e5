"""Usage: push_image.py TAG BUILD [--delete-previous]

Pushes an image of twin_agent.py, with the variable BUILD, to the registry in this pod.
"""

import hashlib
import json
import os
import platform
import re
import subprocess
import sys
import sysconfig
from pathlib import Path
from urllib.request import Request, urlopen

REPOSITORY = f"http://{os.environ['REGISTRY_HTTP_ADDR']}/v2/assistant"
AGENT = "/app/twin_agent.py"
OCI = "application/vnd.oci.image"
PUSHED_LAYER = Path("/tmp/layer.json")

Descriptor = dict[str, str | int]


def shared_libraries() -> set[str]:
    """Returns the shared libraries of Python and of the extension modules that this script has loaded.

    The agent requires no other extension module.
    """
    files = [getattr(module, "__file__", None) or "" for module in sys.modules.values()]
    extensions = [file for file in files if file.endswith(".so")]
    return set(re.findall(r"(/\S+) \(0x", subprocess.check_output(["ldd", sys.executable, *extensions], text=True)))


def create_layer() -> bytes:
    """Contains only the agent and Python, so that the kubelet pulls it quickly."""
    files = [AGENT, sys.executable, sysconfig.get_path("stdlib"), *shared_libraries()]
    paths = sorted({os.path.normpath(file)[1:] for file in files})
    unused = [f"--exclude={name}" for name in ["site-packages", "ensurepip", "idlelib", "config-3.*"]]
    return subprocess.check_output(["tar", "--create", "--dereference", "--directory=/", *unused, *paths])


def put(url: str, media_type: str, content: bytes) -> None:
    urlopen(Request(url, content, {"Content-Type": media_type}, method="PUT")).close()


def push_blob(media_type: str, content: bytes) -> Descriptor:
    digest = f"sha256:{hashlib.sha256(content).hexdigest()}"
    with urlopen(f"{REPOSITORY}/blobs/uploads/", b"") as upload:
        put(f"{upload.headers['Location']}&digest={digest}", "application/octet-stream", content)
    return {"mediaType": media_type, "digest": digest, "size": len(content)}


def push_image(tag: str, build: str, layer: Descriptor) -> None:
    config = {
        "os": "linux",
        "architecture": {"x86_64": "amd64", "aarch64": "arm64"}[platform.machine()],
        # If two tests pushed the same image, a pod could report its digest in the other test's registry.
        "author": REPOSITORY,
        "config": {"Entrypoint": [sys.executable, AGENT], "Env": [f"BUILD={build}"], "User": "65532"},
        "rootfs": {"type": "layers", "diff_ids": [layer["digest"]]},
    }
    media_type = f"{OCI}.manifest.v1+json"
    pushed_config = push_blob(f"{OCI}.config.v1+json", json.dumps(config).encode())
    manifest = {"schemaVersion": 2, "mediaType": media_type, "config": pushed_config, "layers": [layer]}
    put(f"{REPOSITORY}/manifests/{tag}", media_type, json.dumps(manifest).encode())


def delete_image(tag: str) -> None:
    with urlopen(Request(f"{REPOSITORY}/manifests/{tag}", headers={"Accept": f"{OCI}.manifest.v1+json"})) as manifest:
        digest = manifest.headers["Docker-Content-Digest"]
    urlopen(Request(f"{REPOSITORY}/manifests/{digest}", method="DELETE")).close()


def main() -> None:
    if not PUSHED_LAYER.exists():
        PUSHED_LAYER.write_text(json.dumps(push_blob(f"{OCI}.layer.v1.tar", create_layer())))
    tag, build, *options = sys.argv[1:]
    if "--delete-previous" in options:
        delete_image(tag)
    push_image(tag, build, json.loads(PUSHED_LAYER.read_text()))


main()
