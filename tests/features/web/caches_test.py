#!/usr/bin/env python3
"""Results behind the real Varnish and the real nginx.

    reader -> Varnish -> relay -> broker
    reader -> nginx   -> relay -> broker

The relays count what reaches the broker. Caches go by the real clock, so two tests wait for moments. They judge each
answer by the times measured around it, and begin anew with a link that lives longer if the machine missed a moment.
"""

import contextlib
import http.client
import json
import os
import re
import select
import shutil
import signal
import socket
import socketserver
import struct
import subprocess
import sys
import tempfile
import threading
import time
import unittest
import uuid
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from datetime import datetime
from pathlib import Path
from typing import Any

from harness.launcher import BrokerProcess
from harness.paths import BIN
from harness.waiting import LIMIT, until

HOST = "tasks.example"  # Only ever a header: nothing connects to it.
PREFIX = "/jobs"
API = f"{PREFIX}/penstock.v1.TaskService"
REPORT = "".join(f"{number}\n" for number in range(1, 20001)).encode()  # What `seq 20000` prints.
# nginx counts in whole seconds, so it takes a copy for fresh, and then for usable, up to a second longer than it is.
ROUNDING = 1

NGINX_CONFIG = """
# Where a test may write.
daemon off;
user root;  # Ignored for other users.
pid nginx.pid;
events {{}}
http {{
  access_log off;
  client_body_temp_path body;
  proxy_temp_path proxy;
  fastcgi_temp_path fastcgi;
  scgi_temp_path scgi;
  uwsgi_temp_path uwsgi;

  # What an operator writes.
  proxy_cache_path cache keys_zone=results:1m;
  server {{
    listen unix:{socket};
    location {prefix}/ {{
      proxy_pass http://127.0.0.1:{port};
      proxy_cache results;
    }}
  }}
}}
"""


class TooSlow(Exception):
    """The machine missed a moment, so the attempt shows nothing."""


@dataclass
class Answer:
    status: int
    headers: http.client.HTTPMessage
    body: bytes
    asked: float  # Before the request was sent.
    received: float  # After the last byte came.

    def seconds(self, directive: str) -> int:
        found = re.search(rf"\b{directive}=(\d+)", self.headers["Cache-Control"])
        assert found, f"no {directive} in {self.headers['Cache-Control']}"
        return int(found[1])

    def usable_seconds(self) -> int:
        """For how long a cache may serve this answer, fresh and stale."""
        return self.seconds("max-age") + max(self.seconds("stale-while-revalidate"), self.seconds("stale-if-error"))

    def surely_stale(self) -> float:
        return self.received + self.seconds("max-age") + ROUNDING

    def surely_usable_until(self) -> float:
        return self.asked + self.usable_seconds()

    def surely_dropped(self) -> float:
        return self.received + self.usable_seconds() + ROUNDING


def sleep_until(moment: float) -> None:
    while (left := moment - time.time()) > 0:
        time.sleep(left)


class Process:
    """A program whose output goes to a file, which is shown if it does not come up."""

    def __init__(self, folder: Path, *command: object, env: dict[str, str] | None = None) -> None:
        self._log = folder / f"{uuid.uuid4()}.log"
        with self._log.open("wb") as log:
            self._process = subprocess.Popen(
                [str(word) for word in command], stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=env
            )
        unittest.addModuleCleanup(self.stop)

    def output(self) -> str:
        return self._log.read_text(errors="replace")

    def wait_for(self, condition: Callable[[], Any]) -> Any:
        found = until(lambda: self._process.poll() is not None or condition())
        assert self._process.returncode is None, f"{self._process.args!r} said:\n{self.output()}"
        return found

    def stop(self) -> None:
        self._process.terminate()
        self._process.wait(LIMIT)


class Server:
    """Something that answers HTTP. Each request has a connection of its own, as a new reader would."""

    name: str

    def connect(self) -> socket.socket:
        raise NotImplementedError

    @contextlib.contextmanager
    def open(self, path: str, headers: dict[str, str], body: bytes | None) -> Iterator[http.client.HTTPResponse]:
        with contextlib.closing(http.client.HTTPConnection(HOST)) as connection:
            connection.sock = self.connect()
            connection.request("GET" if body is None else "POST", path, body, headers)
            with connection.getresponse() as response:
                yield response

    def ask(self, path: str, headers: dict[str, str] | None = None, body: bytes | None = None) -> Answer:
        asked = time.time()
        with self.open(path, headers or {}, body) as response:
            return Answer(response.status, response.headers, response.read(), asked, time.time())

    def call(self, method: str, request: dict[str, Any], headers: dict[str, str]) -> Any:
        headers = {"Content-Type": "application/json", **headers}
        answer = self.ask(f"{API}/{method}", headers, json.dumps(request).encode())
        assert answer.status == 200, f"{self.name}, {method}: {answer.status} {answer.body!r}"
        return json.loads(answer.body)


class Broker(Server):
    name = "the broker"

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self._access = folder / "access.yaml"
        self._access.write_text('rules: [{who: [ann], queues: ["*"], rights: [all]}]\n')
        command = [str(BIN / "penstock"), "access", "token", "create", "ann", "--file", str(self._access)]
        self._token = subprocess.check_output(command, text=True, timeout=LIMIT).strip()
        self.as_ann = {"Authorization": f"Bearer {self._token}"}
        self._start()

    def _start(self) -> None:
        self._process = BrokerProcess(
            f"--data-dir={self._folder / 'data'}",
            f"--access.file={self._access}",
            f"--web.url=http://{HOST}{PREFIX}",
            *("--web.address=127.0.0.1:0", "--grpc.address=127.0.0.1:0", "--http.address", "", "--disk.watermark=0"),
            log=self._folder / "broker.log",
        )
        unittest.addModuleCleanup(self._process.stop)
        self._grpc_port = self._process.grpc_port
        self._web_port: int | None = self._process.web_port

    def connect(self) -> socket.socket:
        port = self._web_port
        if port is None:
            raise ConnectionRefusedError("the broker is away")
        return socket.create_connection(("127.0.0.1", port), LIMIT)

    @contextlib.contextmanager
    def away(self) -> Iterator[None]:
        self._web_port = None  # Another test may get the port.
        self._process.stop(signal.SIGKILL)
        try:
            yield
        finally:
            self._start()

    def enqueue(self, through: Server | None = None) -> str:
        """A task that waits until `finish` is called."""
        request = {"task": {"queue": "reports", "type": "report"}}
        return str((through or self).call("Enqueue", request, self.as_ann)["result"]["taskId"])

    def finish(self, task: str) -> str:
        config = self._folder / "worker.yaml"
        config.write_text("handlers: [{type: report, command: [seq, '20000'], result_content_type: text/plain}]\n")
        flags = [f"--config={config}", f"--broker=127.0.0.1:{self._grpc_port}", "--queues=reports"]
        worker = Process(
            self._folder, BIN / "penstock-worker", *flags, env={**os.environ, "PENSTOCK_TOKEN": self._token}
        )
        worker.wait_for(lambda: self.call("WaitTask", {"taskId": task, "timeout": "1s"}, self.as_ann).get("finished"))
        worker.stop()
        return task

    def link(self, task: str, seconds: int = 3600) -> tuple[str, float]:
        """The path of a new link, and its end."""
        link = self.call("CreateResultLink", {"taskId": task, "lifetime": f"{seconds}s"}, self.as_ann)
        return link["url"].removeprefix(f"http://{HOST}"), datetime.fromisoformat(link["expireTime"]).timestamp()


class Relay(socketserver.ThreadingTCPServer):
    """Passes bytes between a cache and the broker, and keeps those that the cache sent."""

    daemon_threads = True

    def __init__(self, broker: Broker) -> None:
        super().__init__(("127.0.0.1", 0), socketserver.BaseRequestHandler)
        self.port = self.server_address[1]
        self._broker = broker
        self._sent: list[bytearray] = []
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()
        unittest.addModuleCleanup(self.server_close)
        unittest.addModuleCleanup(self.shutdown)

    def finish_request(self, request: Any, client_address: Any) -> None:
        sent = bytearray()
        self._sent.append(sent)
        with contextlib.suppress(OSError), self._broker.connect() as broker:
            while True:
                for source in select.select([request, broker], [], [])[0]:
                    if not (data := source.recv(65536)):
                        return
                    if source is request:
                        sent.extend(data)
                    (broker if source is request else request).sendall(data)

    def requests(self, path: str) -> int:
        return sum(sent.count(f"GET {path} ".encode()) for sent in self._sent)


class Cache(Server):
    def __init__(self, name: str, folder: Path, broker: Broker) -> None:
        self.name = name
        self.relay = Relay(broker)
        self.folder = folder / name
        self.folder.mkdir()
        # Neither cache can take a free port and say which.
        self.socket = folder / f"{name}.socket"

    def start(self, program: str, package: str, *arguments: object) -> None:
        path = shutil.which(program) or shutil.which(program, path="/usr/sbin")
        assert path, f"{program} is missing; on Debian: apt install {package}"
        Process(self.folder, path, *arguments).wait_for(self._listens)

    def _listens(self) -> bool:
        with socket.socket(socket.AF_UNIX) as probe:
            return probe.connect_ex(str(self.socket)) == 0

    def connect(self) -> socket.socket:
        connection = socket.socket(socket.AF_UNIX)
        connection.settimeout(LIMIT)
        connection.connect(str(self.socket))
        return connection


def start_varnish(folder: Path, broker: Broker) -> Cache:
    cache = Cache("varnish", folder, broker)
    cache.start(
        "varnishd",
        "varnish",
        *("-a", cache.socket, "-b", f"127.0.0.1:{cache.relay.port}"),
        *("-F", "-n", cache.folder, "-j", "none", "-T", "none"),
        # By default it hangs up on a reader that a busy machine holds up for 5 s.
        *("-p", f"timeout_idle={LIMIT}"),
    )
    return cache


def start_nginx(folder: Path, broker: Broker) -> Cache:
    cache = Cache("nginx", folder, broker)
    config = cache.folder / "nginx.conf"
    config.write_text(NGINX_CONFIG.format(socket=cache.socket, prefix=PREFIX, port=cache.relay.port))
    cache.start("nginx", "nginx-light", "-p", cache.folder, "-c", config, "-e", "stderr")
    return cache


def read_envelope(response: http.client.HTTPResponse) -> tuple[int, Any]:
    """The flags and the message of the next part of a Connect stream."""
    flags, size = struct.unpack(">BI", response.read(5))
    return flags, json.loads(response.read(size))


class CachesTest(unittest.TestCase):
    broker: Broker
    nginx: Cache
    caches: list[Cache]
    finished: str

    @classmethod
    def setUpClass(cls) -> None:
        folder = Path(unittest.enterModuleContext(tempfile.TemporaryDirectory(prefix="penstock-caches-")))
        cls.broker = Broker(folder)
        cls.nginx = start_nginx(folder, cls.broker)
        cls.caches = [start_varnish(folder, cls.broker), cls.nginx]
        cls.finished = cls.broker.finish(cls.broker.enqueue())

    def assert_report(self, answer: Answer, cache: Cache) -> None:
        self.assertEqual(answer.status, 200, cache.name)
        self.assertTrue(answer.body == REPORT, f"{cache.name}: {len(answer.body)} bytes, {answer.body[:40]!r}...")

    def with_enough_time(self, attempt: Callable[[str, float], None]) -> None:
        """Calls `attempt` with a link and its end, and with one that lives longer whenever the machine was too slow."""
        for seconds in (8, 20, 60, 180):
            try:
                attempt(*self.broker.link(self.finished, seconds))
                return
            except TooSlow as reason:
                print(f"with a link of {seconds} s, {reason}", file=sys.stderr)
        self.fail("no link lived long enough")

    def checked(self, cache: Cache, copy: Answer, end: float) -> Answer:
        """`copy` is the report, and the broker allows the cache no time with it beyond the link's end."""
        if end - copy.received < 4:  # Then the broker lets no cache keep it.
            raise TooSlow(f"{cache.name} got a copy when the link was nearly over")
        self.assert_report(copy, cache)
        self.assertLessEqual(copy.surely_usable_until() + ROUNDING, end, copy.headers["Cache-Control"])
        return copy

    def test_second_reader_costs_the_broker_nothing(self) -> None:
        link, _ = self.broker.link(self.finished)
        for cache in self.caches:
            with self.subTest(cache.name):
                for _ in range(3):
                    answer = cache.ask(link)
                    self.assert_report(answer, cache)
                    self.assertIn("sandbox", answer.headers["Content-Security-Policy"])
                    self.assertEqual(answer.headers["X-Content-Type-Options"], "nosniff")
                self.assertEqual(cache.relay.requests(link), 1)

    def test_ranges_and_304_come_from_the_cache(self) -> None:
        link, _ = self.broker.link(self.finished)
        for cache in self.caches:
            with self.subTest(cache.name):
                tag = cache.ask(link).headers["ETag"]

                part = cache.ask(link, {"Range": "bytes=100-199", "If-Range": tag})
                self.assertEqual((part.status, part.body), (206, REPORT[100:200]))
                self.assertEqual(part.headers["Content-Range"], f"bytes 100-199/{len(REPORT)}")
                self.assertEqual(cache.ask(link, {"If-None-Match": tag}).status, 304)
                self.assert_report(cache.ask(link, {"If-None-Match": '"another"'}), cache)
                self.assertEqual(cache.relay.requests(link), 1)

    def test_first_reader_of_a_range_leaves_the_whole_result(self) -> None:
        link, _ = self.broker.link(self.finished)
        for cache in self.caches:
            with self.subTest(cache.name):
                part = cache.ask(link, {"Range": "bytes=-6"})
                self.assertEqual((part.status, part.body), (206, b"20000\n"))
                self.assert_report(cache.ask(link), cache)
                self.assertEqual(cache.relay.requests(link), 1)

    def test_what_a_token_opened_is_not_stored(self) -> None:
        result = f"{PREFIX}/tasks/{self.finished}/result"
        task = f"{API}/GetTask?connect=v1&encoding=json&message=%7B%22taskId%22:%22{self.finished}%22%7D"
        for cache in self.caches:
            for path in (result, task):
                with self.subTest(cache.name, path=path):
                    for _ in range(2):
                        self.assertEqual(cache.ask(path, self.broker.as_ann).status, 200)
                        refused = cache.ask(path)
                        self.assertEqual(refused.status, 401)
                        self.assertNotIn(REPORT[:20], refused.body)
                    self.assertEqual(cache.relay.requests(path), 4)

    def test_unfinished_result_is_not_stored(self) -> None:
        task = self.broker.enqueue()
        link, _ = self.broker.link(task)
        for cache in self.caches:
            self.assertEqual([cache.ask(link).status, cache.ask(link).status], [202, 202], cache.name)
            self.assertEqual(cache.relay.requests(link), 2, cache.name)

        self.broker.finish(task)
        for cache in self.caches:
            self.assert_report(cache.ask(link), cache)

    def test_stale_copy_is_served_while_the_broker_is_away_but_not_beyond_the_end(self) -> None:
        def attempt(link: str, end: float) -> None:
            copies = {cache: self.checked(cache, cache.ask(link), end) for cache in self.caches}
            with self.broker.away():
                for cache, copy in copies.items():
                    sleep_until(copy.surely_stale())
                    stale = cache.ask(link)
                    if stale.status != 200 and stale.received >= copy.surely_usable_until():
                        raise TooSlow(f"{cache.name} was asked too late for its stale copy")
                    self.assert_report(stale, cache)

                for cache, copy in copies.items():
                    # A cache counts from when it got the copy. That leads past the end only if the copy was held up.
                    sleep_until(max(end, copy.surely_dropped()))
                    self.assertIn(cache.ask(link).status, (502, 503), cache.name)

        self.with_enough_time(attempt)

    def test_renewed_copy_is_not_served_beyond_the_end(self) -> None:
        def renew(cache: Cache, link: str, copy: Answer) -> Answer:
            sleep_until(copy.surely_stale())
            asked = time.time()
            # Varnish answers with the stale copy until it has the new one, which it asks for with If-None-Match.
            while (answer := cache.ask(link)).headers["Cache-Control"] == copy.headers["Cache-Control"]:
                self.assertLess(answer.asked, copy.surely_dropped(), f"{cache.name} keeps the times of its first copy")
                time.sleep(0.02)
            return replace(answer, asked=asked)

        def attempt(link: str, end: float) -> None:
            copies = {cache: self.checked(cache, cache.ask(link), end) for cache in self.caches}
            renewed = {cache: self.checked(cache, renew(cache, link, copy), end) for cache, copy in copies.items()}

            for cache, copy in renewed.items():
                sleep_until(max(end, copies[cache].surely_dropped(), copy.surely_dropped()))
                if cache.relay.requests(link) > 2:
                    raise TooSlow(f"{cache.name} renewed its copy once more, and nobody knows when")
                self.assertEqual(cache.ask(link).status, 410, cache.name)

        self.with_enough_time(attempt)

    def test_api_and_stream_work_behind_a_prefix_of_nginx(self) -> None:
        task = self.broker.enqueue(through=self.nginx)
        request = json.dumps({"taskId": task}).encode()
        # A page that came through nginx names the public address as its origin, and nginx names the backend as host.
        headers = {"Content-Type": "application/connect+json", "Origin": f"http://{HOST}", **self.broker.as_ann}
        with self.nginx.open(f"{API}/WatchTask", headers, struct.pack(">BI", 0, len(request)) + request) as stream:
            self.assertEqual(stream.status, 200)
            # The task cannot finish yet, so this message comes only if nginx holds nothing back.
            flags, message = read_envelope(stream)
            self.assertEqual((flags, message["task"]["state"]), (0, "TASK_STATE_AVAILABLE"))

            self.broker.finish(task)
            while (envelope := read_envelope(stream))[0] == 0:
                message = envelope[1]
            self.assertEqual(message["task"]["state"], "TASK_STATE_COMPLETED")
            self.assertEqual(envelope, (2, {}))


if __name__ == "__main__":
    unittest.main()
