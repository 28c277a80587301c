"""Stands in for a storage provisioner, and for the kubelet's handling of volumes."""

import base64
import os
import tempfile
from pathlib import Path

from control_plane import ControlPlane
from tools import Json, run


def provision(api: ControlPlane, directory: Path) -> None:
    """Gives each new claim a directory that looks like a new ext4 volume."""
    for claim in api.items("persistentvolumeclaims"):
        metadata, spec = claim["metadata"], claim["spec"]
        path = directory / metadata["uid"]
        if path.exists():
            continue
        (path / "lost+found").mkdir(0o700, parents=True)
        volume = {
            "accessModes": spec["accessModes"],
            "capacity": spec["resources"]["requests"],
            "storageClassName": spec.get("storageClassName", ""),
            "claimRef": {key: metadata[key] for key in ("name", "namespace", "uid")},
            "hostPath": {"path": str(path)},
        }
        api.call("POST", "persistentvolumes", {"metadata": {"name": path.name}, "spec": volume})


def attach(api: ControlPlane, namespace: str, claim: str, security: Json) -> Path:
    """The claim's directory, with fsGroup applied."""
    name = api.call("GET", f"namespaces/{namespace}/persistentvolumeclaims/{claim}")["spec"]["volumeName"]
    path = Path(api.call("GET", f"persistentvolumes/{name}")["spec"]["hostPath"]["path"])
    if security.get("fsGroupChangePolicy") != "OnRootMismatch" or path.stat().st_gid != security["fsGroup"]:
        run("chmod", "-R", "g+rwX", path)
        run("chmod", "g+s", path)
        run("chgrp", "-R", str(security["fsGroup"]), path)
    return path


def _read_source(api: ControlPlane, namespace: str, account: str, source: Json) -> dict[str, bytes]:
    [(kind, reference)] = source.items()
    if kind == "serviceAccountToken":
        request = {"spec": {"audiences": [reference["audience"]] if "audience" in reference else []}}
        token = api.call("POST", f"namespaces/{namespace}/serviceaccounts/{account}/token", request)["status"]["token"]
        return {reference["path"]: token.encode()}
    if kind == "downwardAPI":
        [item] = reference["items"]
        assert item["fieldRef"]["fieldPath"] == "metadata.namespace"
        return {item["path"]: namespace.encode()}
    data = api.call("GET", f"namespaces/{namespace}/{kind.lower()}s/{reference['name']}")["data"]
    items = reference.get("items") or [{"key": key, "path": key} for key in data]
    texts = {item["path"]: data[item["key"]] for item in items}
    return {path: base64.b64decode(text) if kind == "secret" else text.encode() for path, text in texts.items()}


def project(api: ControlPlane, namespace: str, account: str, volume: Json, path: Path) -> None:
    """Writes a projected volume. Like the kubelet, it updates the files by switching the symbolic link ..data."""
    files: dict[str, bytes] = {}
    for source in volume["sources"]:
        files |= _read_source(api, namespace, account, source)
    if all((path / name).exists() and (path / name).read_bytes() == content for name, content in files.items()):
        return
    version = Path(tempfile.mkdtemp(prefix="..", dir=path))
    version.chmod(0o755)
    for name, content in files.items():
        (version / name).parent.mkdir(exist_ok=True)
        (version / name).write_bytes(content)
        (version / name).chmod(volume["defaultMode"])
    (path / "..new").symlink_to(version.name)
    (path / "..new").replace(path / "..data")
    for name in set(os.listdir(version)) - set(os.listdir(path)):
        (path / name).symlink_to(f"..data/{name}")
