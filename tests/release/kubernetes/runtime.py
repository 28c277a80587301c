"""Runs a pod's containers with runc. Resource limits and seccomp profiles are not applied."""

import json
import os
import secrets
import shutil
import subprocess
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from containers import image_bundle
from harness.old_build import old_programs, old_worker_build
from tools import RELEASED, CommandError, Json, run


@dataclass
class Sandbox:
    """What the containers of a pod share."""

    directory: Path
    spec: Json
    hostname: str
    netns: str
    volumes: dict[str, Path]


def _bind(source: Path | str, destination: str, read_only: bool = True) -> Json:
    options = ["rbind", "ro" if read_only else "rw"]
    return {"type": "bind", "source": str(source), "destination": destination, "options": options}


def _unpack(image: str, root: Path) -> list[Json]:
    """Creates the root directory and returns further mounts. Only Penstock's image is real: none can be pulled."""
    penstock = image_bundle() / "rootfs"
    repository, _, tag = image.rpartition(":")
    programs = _bind(penstock / "opt/penstock", "/opt/penstock")
    root.mkdir()
    if repository == "localhost/penstock" and tag != RELEASED:
        # runc creates mount points in the root, so only the large directories are shared.
        run("cp", "--archive", *(path for path in penstock.iterdir() if path.name not in ("opt", "usr")), root)
        return [programs, _bind(penstock / "usr", "/usr")]
    for name in ("bin", "lib", "lib64"):
        (root / name).symlink_to(f"usr/{name}")
    shutil.copytree("/etc/alternatives", root / "etc/alternatives", symlinks=True)
    if repository == "localhost/penstock":
        return [_bind("/usr", "/usr"), _bind(old_programs(tag), "/opt/penstock/bin")]
    if repository == "localhost/application" and tag == RELEASED:
        (root / "opt/penstock/bin").mkdir(parents=True)
        for program in (old_programs(tag) / "penstock", old_worker_build(tag) / "bin/penstock-worker"):
            shutil.copy(program, root / "opt/penstock/bin")
        return [_bind("/usr", "/usr")]
    extras = {
        "localhost/application": programs,
        # The directory stands in for a bucket.
        "docker.io/rclone/rclone": _bind(os.environ["PENSTOCK_BUCKET"], "/bucket", read_only=False),
        "gcr.io/etcd-development/etcd": _bind(os.environ.get("PENSTOCK_ETCD", "/usr/bin/etcd"), "/usr/bin/etcd"),
    }
    return [_bind("/usr", "/usr"), extras[repository]]


class Container:
    def __init__(self, sandbox: Sandbox, spec: Json, command: list[str], environment: dict[str, str]) -> None:
        self._id = f"penstock-test-{secrets.token_hex(6)}"
        self._bundle = sandbox.directory / self._id
        self._bundle.mkdir()
        self._runc = ["runc", f"--root={self._bundle}/state"]
        user, security = sandbox.spec["securityContext"], spec["securityContext"]
        image = json.loads((image_bundle() / "config.json").read_text())["process"]
        namespaces = [{"type": kind} for kind in ("pid", "ipc", "uts", "mount")]
        config = {
            "ociVersion": "1.0.2",
            "hostname": sandbox.hostname,
            "root": {"path": "root", "readonly": security["readOnlyRootFilesystem"]},
            "process": {
                "args": command,
                "cwd": image["cwd"],
                "env": [*image["env"], *(f"{name}={value}" for name, value in environment.items())],
                "user": {"uid": user["runAsUser"], "gid": user["runAsGroup"], "additionalGids": [user["fsGroup"]]},
                "capabilities": {},
                "noNewPrivileges": not security["allowPrivilegeEscalation"],
            },
            "mounts": [
                {"type": "proc", "source": "proc", "destination": "/proc"},
                {"type": "tmpfs", "source": "tmpfs", "destination": "/dev", "options": ["mode=755"]},
                *_unpack(spec["image"], self._bundle / "root"),
                *(_bind(sandbox.directory / name, f"/etc/{name}") for name in ("hosts", "resolv.conf")),
                *(
                    _bind(sandbox.volumes[mount["name"]], mount["mountPath"], mount.get("readOnly", False))
                    for mount in spec.get("volumeMounts", [])
                ),
            ],
            "linux": {"namespaces": [*namespaces, {"type": "network", "path": sandbox.netns}]},
        }
        (self._bundle / "config.json").write_text(json.dumps(config))
        with (sandbox.directory / "log").open("a") as log:
            self.process = subprocess.Popen(
                [*self._runc, "run", self._id], cwd=self._bundle, stdin=subprocess.DEVNULL, stdout=log, stderr=log
            )

    def execute(self, *command: str) -> str:
        return run(*self._runc, "exec", self._id, *command)

    def stop(self, grace_seconds: float) -> int:
        """Returns the exit code, which is 137 if the grace period was too short."""
        signal = "TERM"
        while self.process.poll() is None:
            # The signal fails while the container is starting or exiting.
            with suppress(CommandError, subprocess.TimeoutExpired):
                run(*self._runc, "kill", self._id, signal)
                signal = "KILL"
                self.process.wait(grace_seconds)
        shutil.rmtree(self._bundle)
        return self.process.returncode
