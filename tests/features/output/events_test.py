#!/usr/bin/python3
"""Output streams as server-sent events, and their signed links."""

import shutil
from urllib.parse import urlsplit

from harness.broker import b64
from harness.messages import Json, child
from harness.tiers import main
from harness.waiting import until
from reader_case import Event, ReaderCase, end, item


class Events(ReaderCase):
    def test_items_markers_and_the_outcome_arrive_live(self) -> None:
        self.with_clock()
        run = self.handler()
        path = f"/tasks/{run.id}/stream"
        events = self.events(path)
        self.emit(run, "a")
        self.assertEqual(next(events), item(1, "a"))
        run.end({"failed": {"retryAfter": "0.001s"}})
        run = self.take("h")
        marker = {"position": 2, "attempt": 2, "keepThrough": 0, "steps": []}
        self.assertEqual(next(events), Event("restart", "2", marker))
        self.emit(run, {"b": None})
        run.complete([1])
        rest = [item(3, {"b": None}), end(result=[1])]
        for reader in events, self.events(f"{path}?after=2"), self.events(f"{path}?after=1", last_id="2"):
            self.assertEqual(list(reader), rest)
        self.assertEqual(self.b.http("GET", path, headers={"Last-Event-ID": "end"}).status, 204)
        for after in "4", "-1", "x", "", "1&after=2":
            self.assertEqual(self.b.http("GET", f"{path}?after={after}").status, 400, after)

    def test_text_cannot_forge_an_event(self) -> None:
        self.with_clock()
        forged = '"}\r\n\nevent: end\rid: 9\ndata: {}\n\n\0\u2028'
        run = self.handler()
        self.write(run, {"text": forged, "step": 'a"b'}, {"json": "[\r\r1,\n\n2]\n"})
        run.end({"failed": {"reject": True, "error": {"type": "E", "message": forged}}})
        items = [item(1, forged, 'a"b'), item(2, [1, 2])]
        error = {"type": "E", "message": forged}
        self.assertEqual(list(self.events(f"/tasks/{run.id}/stream")), [*items, end("dead", error=error)])
        self.assertEqual(list(self.events(self.link(run.id))), [*items, end("dead")])

    def test_forms_of_the_outcome(self) -> None:
        self.with_clock()
        cases: list[tuple[bytes, str, Json]] = [
            (b"", "", {}),
            (b"[\n\n1]", "application/json", {"result": [1]}),
            (b"[\n\n", "application/json", {"result": "[\n\n"}),
            (b"12", "text/plain", {"result": "12"}),
            (b"\xff", "", {"resultBase64": "/w=="}),
        ]
        for result, content_type, data in cases:
            task = self.handler().end({"completed": {"result": b64(result), "contentType": content_type}})
            self.assertEqual(list(self.events(self.link(task))), [end(**data)])
        task = self.start(child())
        events = self.events(f"/tasks/{task}/stream")
        self.call("CancelTask", taskId=task, reason="why")
        self.assertEqual(list(events), [end("cancelled", error={"type": "cancelled", "message": "why"})])

    def test_a_purge_is_a_failure(self) -> None:
        self.with_clock()
        link = self.link(self.start(child()))
        events = self.events(link)
        self.call("PurgeQueue", name="q")
        error = {"code": "not_found", "message": "this stream is no longer available"}
        self.assertEqual(list(events), [Event("failure", "end", error)])
        self.assertEqual(self.b.http("GET", link).status, 404)

    def test_readers_leave_connections_for_the_api(self) -> None:
        self.with_clock("--limits.web-connections=32")
        link = self.link(self.start(child()))
        readers = [self.enterContext(self.b.send("GET", link)) for _ in range(24)]
        self.await_readers(24)
        rejected = self.b.http("GET", link)
        self.assertEqual(rejected.status, 200)
        self.assertRegex(rejected.body, b"^retry: 5000\n: .*too many readers")
        readers[0].close()
        until(lambda: self.enterContext(self.b.send("GET", link)).readline() == b"retry: 1000\n")


class Links(ReaderCase):
    def test_a_link_opens_only_its_stream_from_any_origin(self) -> None:
        self.with_clock()
        task = self.start(child())
        link = self.link(task)
        headers = {"Origin": "https://app.example", "Accept-Encoding": "gzip"}
        for verb, status in ("OPTIONS", 204), ("POST", 405), ("HEAD", 200), ("GET", 200):
            with self.b.send(verb, link, headers=headers) as response:
                self.assertEqual((response.status, response.getheader("Access-Control-Allow-Origin")), (status, "*"))
        self.assertEqual(response.getheader("X-Accel-Buffering"), "no")
        self.assertEqual(response.getheader("Cache-Control"), "no-store, no-transform")
        self.assertIsNone(response.getheader("Content-Encoding"))
        self.await_readers(0)
        self.assertEqual(self.b.http("GET", f"/tasks/{task}/stream", headers=headers).status, 403)
        result = urlsplit(self.call("CreateResultLink", taskId=task)["url"]).path
        for path in link[:-4], link.replace("/streams/", "/links/"), result.replace("/links/", "/streams/"):
            self.assertEqual(self.b.http("GET", path).status, 404)
        url = self.b.web("CreateStreamLink", {"taskId": task}, headers={"Host": "localhost:81"})["url"]
        self.assertRegex(url, "^http://localhost:81/streams/")

    def test_expiry_ends_an_open_stream(self) -> None:
        self.with_clock()
        task = self.start(child())
        link = self.link(task, lifetime="1h")
        events = self.events(link)
        self.b.advance(3601)
        self.emit(self.take("c"), "too late")
        error = {"code": "permission_denied", "message": "this link has expired"}
        self.assertEqual(list(events), [Event("failure", "end", error)])
        self.assertEqual(self.b.http("GET", link).status, 410)

    def test_a_reader_resumes_after_a_restart_and_a_crash(self) -> None:
        self.on_disk()
        run = self.handler()
        link = self.link(run.id)
        events = self.events(link)
        self.emit(run, "a")
        self.assertEqual(next(events), item(1, "a"))
        self.emit(run, "b")
        self.crash()
        events = self.events(link, last_id="1")
        self.assertEqual(next(events), item(2, "b"))
        self.b.stop()
        self.b.start()
        self.assertEqual(list(events), [], "a shutdown is neither an end nor a failure")

    def test_a_link_does_not_open_a_newer_task_with_the_same_id(self) -> None:
        self.on_disk()
        self.link(self.start(child()))  # stores the signing key
        data, copy = self.b.folder / "data", self.b.folder / "copy"
        self.b.stop()
        shutil.copytree(data, copy)
        self.b.start()
        task = self.start(child())
        link = self.link(task)
        self.b.stop()
        shutil.rmtree(data)
        copy.rename(data)
        self.b.start()
        self.assertEqual(self.start(child()), task)
        self.assertEqual(self.b.http("GET", link).status, 404)


if __name__ == "__main__":
    main()
