"""Controls one page of Chromium through the DevTools protocol."""

from __future__ import annotations

import contextlib
import itertools
import json
import socket
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from services import TIMEOUT, Start, until

# No name resolves, so the browser reaches only the test's own servers.
_FLAGS = (
    "--headless",
    "--no-sandbox",
    "--disable-gpu",
    "--disable-dev-shm-usage",
    "--disable-background-networking",
    "--no-proxy-server",
    "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
    "--remote-debugging-pipe",
)


class Page:
    def __init__(self, pipe: socket.socket, url: str) -> None:
        self._pipe = pipe
        self._received = b""
        self._ids = itertools.count(1)
        self._session: dict[str, str] = {}
        target = self._call("Target.createTarget", url=url)["result"]
        self._session = self._call("Target.attachToTarget", flatten=True, **target)["result"]

    def run(self, script: str) -> Any:
        response = self._call("Runtime.evaluate", expression=script, returnByValue=True)
        assert "exceptionDetails" not in response["result"], response
        return response["result"]["result"].get("value")

    def expect(self, expression: str, value: object) -> None:
        """Waits for a value. The expression may fail meanwhile, as it does during a navigation."""
        responses = []

        def matches() -> bool:
            responses.append(self._call("Runtime.evaluate", expression=expression, returnByValue=True))
            return bool(responses[-1].get("result", {}).get("result", {}).get("value") == value)

        try:
            until(matches)
        except AssertionError:
            raise AssertionError(f"expected {value!r} from {expression}, got {responses[-1:]}") from None

    def choose_file(self, selector: str, path: Path) -> None:
        found = self._call("Runtime.evaluate", expression=f"document.querySelector({json.dumps(selector)})")
        self._do("DOM.setFileInputFiles", files=[str(path)], objectId=found["result"]["result"]["objectId"])

    def limit_uploads(self, bytes_per_second: int = -1) -> None:
        """The default removes the limit."""
        self._do("Network.enable")
        conditions = {"offline": False, "latency": 0, "downloadThroughput": -1, "uploadThroughput": bytes_per_second}
        self._do("Network.emulateNetworkConditions", **conditions)

    def save_downloads(self, directory: Path) -> None:
        self._do("Browser.setDownloadBehavior", behavior="allow", downloadPath=str(directory))

    def _do(self, method: str, **parameters: Any) -> None:
        response = self._call(method, **parameters)
        assert "error" not in response, response

    def _call(self, method: str, **parameters: Any) -> Any:
        request = {"id": next(self._ids), "method": method, "params": parameters, **self._session}
        self._pipe.sendall(json.dumps(request).encode() + b"\0")
        while True:
            while b"\0" not in self._received:
                if not (data := self._pipe.recv(1 << 16)):
                    raise EOFError("Chromium has exited")
                self._received += data
            message, _, self._received = self._received.partition(b"\0")
            if (response := json.loads(message)).get("id") == request["id"]:
                return response


@contextlib.contextmanager
def open_page(start: Start, profile: Path, url: str) -> Iterator[Page]:
    ours, theirs = socket.socketpair()
    with ours:
        with theirs:
            command = f'exec chromium "$@" 3<&{theirs.fileno()} 4>&3'
            start("bash", "-c", command, "chromium", *_FLAGS, f"--user-data-dir={profile}", pass_fds=[theirs.fileno()])
        ours.settimeout(TIMEOUT)
        yield Page(ours, url)
