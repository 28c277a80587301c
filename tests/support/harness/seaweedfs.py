"""An S3 server on loopback, without telemetry."""

import contextlib
import json
import socket
import subprocess
import urllib.request
from collections.abc import Iterator
from pathlib import Path

from harness.waiting import until

PORTS = [f"-{server}.port{kind}" for server in ("s3", "master", "volume", "filer") for kind in ("", ".grpc")]


@contextlib.contextmanager
def seaweedfs(directory: Path, first_port: int, bucket: str, access_key: str, secret_key: str) -> Iterator[str]:
    """Yields the S3 endpoint. The key is limited to the bucket. The server uses eight consecutive ports."""
    conda_env = Path(__file__).parents[1] / "conda_env"
    programs = subprocess.check_output([conda_env, "seaweedfs", "seaweedfs=4.18"], text=True).strip()
    directory.mkdir()
    identity = {
        "name": "test",
        "credentials": [{"accessKey": access_key, "secretKey": secret_key}],
        "actions": [f"{action}:{bucket}" for action in ("List", "Read", "Write")],
    }
    (directory / "s3.json").write_text(json.dumps({"identities": [identity]}))
    command = [
        f"{programs}/weed",
        "-logtostderr",
        "server",
        "-ip=127.0.0.1",
        "-ip.bind=127.0.0.1",
        "-master.telemetry=false",
    ]
    command += ["-dir=.", "-s3", "-s3.config=s3.json", "-s3.port.iceberg=0", "-volume.max=100", "-master.peers=none"]
    command += [f"{flag}={port}" for port, flag in enumerate(PORTS, first_port)]
    log = directory / "log"
    with log.open("w") as output, subprocess.Popen(command, cwd=directory, stdout=output, stderr=output) as server:

        def listens() -> bool:
            assert server.poll() is None, log.read_text()
            with socket.socket() as probe:
                return probe.connect_ex(("127.0.0.1", first_port)) == 0

        try:
            until("SeaweedFS listens", listens)
            filer = first_port + PORTS.index("-filer.port")
            request = urllib.request.Request(f"http://127.0.0.1:{filer}/buckets/{bucket}/", method="POST")
            urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request).close()
            yield f"http://127.0.0.1:{first_port}"
        finally:
            server.kill()
