"""A real nginx as a gRPC proxy. It cuts streams that are idle for a second, and sends GOAWAY after 20 calls."""

import os
import shutil
import subprocess
import tempfile
import time
from pathlib import Path

from harness.ports import reserved_port

from kit.backoff import check_backoff
from kit.problem import LIMIT, BadCase, Problem

_CONFIGURATION = """
daemon off; master_process off; pid nginx.pid;
events {{}}
http {{
    client_body_temp_path tmp; proxy_temp_path tmp; fastcgi_temp_path tmp; uwsgi_temp_path tmp; scgi_temp_path tmp;
    access_log access.log;
    server {{
        listen {endpoint} http2;
        client_max_body_size 0;
        keepalive_requests 20;
        location / {{ grpc_pass {target}; grpc_read_timeout 1s; }}
    }}
}}
"""


class Nginx:
    """Runs until close()."""

    def __init__(self, target: str) -> None:
        program = shutil.which("nginx", path=f"{os.environ['PATH']}:/usr/sbin")
        if program is None:
            raise Problem("this case needs nginx: apt-get install nginx")
        self._directory = Path(tempfile.mkdtemp(prefix="penstock-nginx-"))
        self._started = time.monotonic()
        with reserved_port() as port:
            self.endpoint = f"127.0.0.1:{port}"
            (self._directory / "nginx.conf").write_text(_CONFIGURATION.format(endpoint=self.endpoint, target=target))
            self._process = subprocess.Popen([program, "-p", self._directory, "-c", "nginx.conf", "-e", "error.log"])
            while not (self._directory / "nginx.pid").exists():  # written once it listens
                if self._process.poll() is not None or time.monotonic() > self._started + LIMIT:
                    self.close()
                    raise Problem(f"nginx did not start: exit code {self._process.returncode}")
                time.sleep(0.01)

    def do(self, what: str) -> None:
        if what != "check backoff":
            raise BadCase(f"nginx cannot {what}")
        check_backoff(lambda: (self._directory / "access.log").read_bytes().count(b"\n"), self._started)

    def close(self) -> None:
        self._process.kill()
        self._process.wait()
        shutil.rmtree(self._directory)
