"""examples/report_writer behind its nginx configuration, with a language model that each test scripts."""

from __future__ import annotations

import json
import os
import queue
import shutil
import sys
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import httpx
import pytest

from browser import open_page
from penstock import Client
from services import TIMEOUT, Program, Start
from sites import SMALL_DISK, start_site

EXAMPLE = Path(__file__).parents[1] / "examples" / "report_writer"
MARKUP = "<b>ü🙂</b>\u2028\n\nevent: end\ndata: {}\n\n"


class ModelCall(BaseHTTPRequestHandler):
    """One request, to which the test's thread responds."""

    server: Model

    def do_POST(self) -> None:
        self.body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        self.ended = threading.Event()
        self.server.calls.put(self)
        self.ended.wait(TIMEOUT)

    def say(self, *texts: str) -> ModelCall:
        for text in texts:
            self._send({"choices": [{"index": 0, "delta": {"content": text}}], "usage": None})
        return self

    def complete(self, tokens: int = 10) -> None:
        self._send({"choices": [{"index": 0, "delta": {}, "finish_reason": "stop"}]})
        self._send({"choices": [], "usage": {"total_tokens": tokens}})
        self.wfile.write(b"data: [DONE]\n\n")
        self.ended.set()

    def _send(self, chunk: object) -> None:
        self.wfile.write(f"data: {json.dumps(chunk, ensure_ascii=False)}\n\n".encode())


class Model(ThreadingHTTPServer):
    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), ModelCall)
        self.calls: queue.Queue[ModelCall] = queue.Queue()

    def expect(self, prompt: str, status: int = 200) -> ModelCall:
        call = self.calls.get(timeout=TIMEOUT)
        assert (call.path, call.headers["Authorization"]) == ("/v1/chat/completions", "Bearer key")
        assert prompt in call.body["messages"][0]["content"]
        call.send_response(status)
        call.send_header(*(("Retry-After", "0") if status == 429 else ("Content-Type", "text/event-stream")))
        call.end_headers()
        return call


@pytest.fixture
def model(monkeypatch: pytest.MonkeyPatch) -> Iterator[Model]:
    with Model() as server:
        monkeypatch.setenv("OPENAI_BASE_URL", f"http://127.0.0.1:{server.server_port}/v1")
        monkeypatch.setenv("OPENAI_API_KEY", "key")
        monkeypatch.setenv("OPENAI_MODEL", "scripted")
        monkeypatch.setenv("no_proxy", "*")
        threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
        yield server
        server.shutdown()


def start_worker(start: Start) -> Program:
    return start(sys.executable, "-m", "penstock", "worker", "reports:worker", cwd=EXAMPLE)


def test_a_report_is_streamed_approved_and_limited_per_tenant(
    model: Model, start_program: Start, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    addresses = [f"--{port}.address=127.0.0.1:0" for port in ("grpc", "http", "web")]
    program = os.environ["PENSTOCK_BROKER_PROGRAM"]
    broker = start_program(program, "--data-dir", str(tmp_path / "data"), *addresses, *SMALL_DISK)
    ports = broker.expect(r"ready grpc=(\d+) http=\d+ web=(\d+) ")
    monkeypatch.setenv("PENSTOCK_ENDPOINT", f"127.0.0.1:{ports[1]}")
    worker = start_worker(start_program)
    url, api_url = start_site(start_program, EXAMPLE / "report_api.py", tmp_path, [int(ports[2])])
    with (
        httpx.Client(base_url=url, timeout=TIMEOUT) as site,
        httpx.Client(base_url=api_url, timeout=TIMEOUT, headers={"X-Tenant": "other"}) as other,
        Client() as client,
    ):
        report = site.post("/reports", json={"topic": "dams"}).json()["id"]
        with site.stream("GET", site.post(f"/reports/{report}/link").json()["path"]) as response:
            events = (json.loads(line[5:]) for line in response.iter_lines() if line.startswith("data:"))
            call = model.expect("Background").say("lost")
            assert [next(events)["value"] for _ in range(2)] == [{"heading": "Background"}, {"text": "lost"}]
            call.ended.set()
            assert next(events)["steps"] == ["Background"]
            model.expect("Background").say("a", "b").complete()
            model.expect("Findings", status=429).ended.set()
            model.expect("Findings").say("c").complete()
            model.expect("Recommendations").say("d").complete()
            next(event for event in events if event.get("value") == {"status": "review"})
            assert other.post(f"/reports/{report}/link").status_code == 404
            assert other.post(f"/reports/{report}/decision", json={"approved": False}).status_code == 404
            site.post(f"/reports/{report}/decision", json={"approved": True}).raise_for_status()
            sections = {"Background": "ab", "Findings": "c", "Recommendations": "d"}
            assert list(events) == [{"state": "completed", "result": {"sections": sections, "approved": True}}]
        assert site.post(f"/reports/{report}/decision", json={"approved": False}).status_code == 409
        assert site.get(f"/tasks/{report}/stream").status_code == 404

        site.post("/reports", json={"topic": "expensive"})
        model.expect("expensive").complete(tokens=5_000_000)
        model.expect("Findings")
        waiting = site.post("/reports", json={"topic": "throttled"}).json()["id"]
        other.post("/reports", json={"topic": "unaffected"})
        model.expect("unaffected")
        assert "report-tokens" in [reason.throttle for reason in client.explain(waiting).reasons]
    assert "[warning " not in worker.log.read_text()


@pytest.mark.full
@pytest.mark.skipif(shutil.which("chromium") is None, reason="needs chromium")
def test_the_page_has_the_right_text_after_the_worker_and_the_leader_are_killed(
    cluster: Any, model: Model, start_program: Start, tmp_path: Path
) -> None:
    text, status = (f"document.getElementById('{name}').textContent" for name in ("report", "status"))
    worker = start_worker(start_program)
    url, _ = start_site(start_program, EXAMPLE / "report_api.py", tmp_path, cluster.web_ports)
    with open_page(start_program, tmp_path / "profile", url) as page:
        page.expect("typeof document.getElementById('start').onsubmit", "function")
        page.run("document.getElementById('topic').value = 'dams'; document.getElementById('write').click()")
        model.expect("Background").say(MARKUP).complete()
        model.expect("Findings").say("a draft ", "that is lost")
        page.expect(text, f"Background{MARKUP}Findingsa draft that is lost")

        worker.kill()
        start_worker(start_program)
        model.expect("Findings").say("the second draft").complete()
        words = [f" word{number}" for number in range(4_300)]
        call = model.expect("Recommendations").say(*words[:1_000])
        before = f"Background{MARKUP}Findingsthe second draftRecommendations"
        page.expect(text, before + "".join(words[:1_000]))

        leader = cluster.await_well()
        call.say(*words[1_000:3_000])
        cluster.end(leader)
        call.say(*words[3_000:]).complete()
        page.expect(status, "Waiting for your approval")
        assert page.run(text) == before + "".join(words)

        # Without any broker, nginx responds with 502, and the page has to replace its EventSource.
        page.run("const original = fetch; fetch = (...call) => (window.renewed = true, original(...call)); null")
        cluster.end(*cluster.brokers)
        page.expect("window.renewed", True)
        cluster.start(*cluster.brokers)
        cluster.await_well()
        page.run("document.getElementById('approve').click()")
        page.expect(status, "Approved")
        assert page.run(text) == before + "".join(words)

        page.run(f"{status} = ''; location.reload()")
        page.expect(status, "Approved")
        assert page.run(text) == before + "".join(words)
    assert model.calls.empty()
