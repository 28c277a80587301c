"""The servers of the example web sites: a cluster, an API and nginx."""

from __future__ import annotations

import importlib
import os
import shutil
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from harness.ports import reserved_port

from services import Start, until

ROOT = Path(__file__).parents[3]
SMALL_DISK = ("--disk.ballast", "0", "--disk.watermark", "1MiB")


@pytest.fixture
def cluster(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Any]:
    monkeypatch.syspath_prepend(ROOT / "deploy/lib/cluster")
    module = importlib.import_module("local_cluster")
    options = [*SMALL_DISK, "--cluster.failover-after", "30s", "--sessions.grace", "20s"]
    module.LocalCluster.create(tmp_path / "cluster", Path(os.environ["PENSTOCK_BIN"]), members=1, options=options)
    cluster = module.LocalCluster(tmp_path / "cluster")
    cluster.web_ports = [cluster.port(name, module.WEB) for name in cluster.brokers]
    try:
        cluster.start()
        cluster.begin()
        monkeypatch.setenv("PENSTOCK_ENDPOINT", cluster.endpoints)
        yield cluster
    finally:
        cluster.end()


def start_site(start: Start, app: Path, directory: Path, web_ports: list[int]) -> tuple[str, str]:
    """Returns the URLs of nginx and of the API behind it. `app` is the API's module, next to nginx.conf."""
    api = start(sys.executable, "-m", "uvicorn", f"{app.stem}:app", "--host=127.0.0.1", "--port=0", cwd=app.parent)
    api_url = api.expect(r"running on (http://\S+) ")[1]
    with reserved_port() as nginx_port:
        address = f"127.0.0.1:{nginx_port}"
        configuration = app.with_name("nginx.conf").read_text()
        for shipped, own in {
            "server 127.0.0.1:7423;": "".join(f"server 127.0.0.1:{port};" for port in web_ports),
            "127.0.0.1:8080": address,
            "http://127.0.0.1:8000": api_url,
        }.items():
            assert shipped in configuration
            configuration = configuration.replace(shipped, own)
        (directory / "nginx.conf").write_text(configuration)
        program = shutil.which("nginx") or "/usr/sbin/nginx"
        nginx = start(program, "-p", str(directory), "-c", "nginx.conf", "-e", "stderr")
        until(lambda: (directory / "nginx.pid").exists() or nginx.poll() is not None)
        assert nginx.returncode is None
    return f"http://{address}", api_url
