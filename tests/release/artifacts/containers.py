"""Runs containers with runc. As a program, `containers.py ARCHIVE BUNDLE` unpacks an OCI archive for runc."""

import json
import os
import subprocess
import sys
import time
import uuid
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Self

# Only ends a test that hangs.
TIMEOUT_SECONDS = 300


def run(*command: str | Path, cwd: Path | None = None) -> str:
    """Returns the standard output of a command that must succeed."""
    done = subprocess.run(command, cwd=cwd, input="", capture_output=True, encoding="utf-8", errors="replace")
    if done.returncode != 0:
        raise AssertionError(
            f"{' '.join(map(str, command))} exited with {done.returncode}:\n{done.stdout}{done.stderr}"
        )
    return done.stdout


def unpack(archive: Path, bundle: Path) -> Path:
    with TemporaryDirectory() as layout:
        run("tar", "-xf", archive, "-C", layout)
        (name,) = run("umoci", "list", "--layout", layout).split()
        run("umoci", "unpack", "--image", f"{layout}:{name}", bundle)
    return bundle


def image_bundle() -> Path:
    """The image that the CTest fixture `image` unpacked, or the one in PENSTOCK_IMAGE_DIR."""
    return Path(os.environ.get("PENSTOCK_IMAGE_DIR") or f"{os.environ['PENSTOCK_BUILD']}/tests/image", "bundle")


class Container:
    """A running container with a read-only root, a writable /tmp and no capabilities.

    The bundle supplies the default user, command and environment. `mounts` maps container paths to host paths.
    Without `netns`, the container has only a loopback interface of its own.
    """

    def __init__(
        self,
        bundle: Path,
        args: Sequence[str] = (),
        *,
        env: Mapping[str, str] | None = None,
        mounts: Mapping[str, str | Path] | None = None,
        netns: str | None = None,
        hostname: str = "localhost",
    ) -> None:
        self._temporary = TemporaryDirectory(prefix="penstock-container-")
        self._directory = Path(self._temporary.name)
        self._runc = ["runc", f"--root={self._directory}/state"]
        self._name = f"penstock-{uuid.uuid4().hex}"

        spec = json.loads((bundle / "config.json").read_bytes())
        spec.update(root={"path": str(bundle.resolve() / "rootfs"), "readonly": True}, hostname=hostname)
        process = spec["process"]
        variables = {**dict(entry.split("=", 1) for entry in process["env"]), **(env or {})}
        process.update(args=list(args) or process["args"], env=[f"{name}={value}" for name, value in variables.items()])
        process.update(terminal=False, capabilities={}, noNewPrivileges=True, rlimits=[])
        spec["mounts"].append({"destination": "/tmp", "type": "tmpfs", "source": "tmpfs", "options": ["mode=1777"]})
        (self._directory / "hosts").write_text(f"127.0.0.1 localhost {hostname}\n")
        for target, source in {"/etc/hosts": self._directory / "hosts", **(mounts or {})}.items():
            spec["mounts"].append(
                {"destination": target, "type": "bind", "source": os.path.abspath(source), "options": ["rbind"]}
            )
        for namespace in spec["linux"]["namespaces"]:
            if netns and namespace["type"] == "network":
                namespace["path"] = netns
        (self._directory / "config.json").write_text(json.dumps(spec))

        pid_file = self._directory / "pid"
        command = [*self._runc, "run", f"--bundle={self._directory}", f"--pid-file={pid_file}", self._name]
        with (self._directory / "log").open("wb") as log:
            self._process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        try:
            self.wait_until(pid_file.exists)
        except BaseException:
            self.close()
            raise
        self.pid = int(pid_file.read_text())
        self.netns = netns or f"/proc/{self.pid}/ns/net"

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def run(self, *command: str) -> str:
        """Runs a command in the container, as `docker exec` does."""
        return run(*self._runc, "exec", self._name, *command)

    def log(self) -> str:
        return (self._directory / "log").read_text(errors="replace")

    def wait_until(self, condition: Callable[[], object]) -> None:
        """Fails with the container's log if it exits before the condition holds."""
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while True:
            code = self._process.poll()
            if condition():
                return
            if code is not None or time.monotonic() > deadline:
                raise AssertionError(f"the container {'hangs' if code is None else f'exited ({code})'}:\n{self.log()}")
            time.sleep(0.05)

    def wait(self) -> int:
        return self._process.wait(TIMEOUT_SECONDS)

    def stop(self) -> int:
        """Sends SIGTERM, which runc forwards to process 1, and returns the exit code."""
        self._process.terminate()
        return self.wait()

    def close(self) -> None:
        if self._process.poll() is None:
            # This fails if the container has just exited.
            subprocess.run([*self._runc, "kill", self._name, "KILL"], check=False)
            self.wait()
        self._temporary.cleanup()


if __name__ == "__main__":
    unpack(Path(sys.argv[1]), Path(sys.argv[2]))
