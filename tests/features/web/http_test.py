#!/usr/bin/python3
"""JSON over HTTP and results as web resources, against the real broker."""

import base64
import gzip
import http.client
import json
import re
import socket
from urllib.parse import quote, urlsplit

from harness.broker import METHODS, STREAMS, Case, SharedBroker, b64, class_of, envelope, path_of
from harness.tiers import main
from harness.waiting import LIMIT, until

JSON = {"Content-Type": "application/json"}
ENQUEUE = path_of("Enqueue")


class Connect(SharedBroker):
    OPTIONS = ("--limits.watchers", "3", "--web.origins", "https://app.example", "--web.hosts", "Queue.Example")

    def post(self, body, headers=JSON, path=ENQUEUE):
        answer = self.b.http("POST", path, body, headers)
        return answer.status, json.loads(answer.body)

    def spec(self, task, query=""):
        return self.b.web("GetTask", {"taskId": task, "includePayload": True}, query=query)["task"]["spec"]

    def test_payload_as_json_keeps_every_digit(self):
        text = '{"id": 123456789012345678901234567890, "price":1.10, "s": "a,\\"}:", "payloadJson": [ ]}'
        _, answer = self.post(f'{{"task": {{"queue": "{self.queue}", "type": "t", "payloadJson": {text} }}}}')
        task = answer["result"]["taskId"]
        spec = self.spec(task)
        self.assertEqual((base64.b64decode(spec["payload"]).decode(), spec["contentType"]), (text, "application/json"))
        plain = self.b.http(
            "POST", path_of("GetTask") + "?bytes=plain", json.dumps({"taskId": task, "includePayload": True}), JSON
        )
        self.assertIn(f'"payloadJson":{text}', plain.body.decode())

    def test_payload_as_text_or_bytes(self):
        text = self.b.enqueue(self.queue, payload_text="Grüße\r\n<b>", headers={"payloadText": "stays"})
        spec = self.spec(text, "?bytes=plain")
        self.assertEqual((spec["payloadText"], spec["headers"]), ("Grüße\r\n<b>", {"payloadText": "stays"}))
        binary = self.b.enqueue(self.queue, payload=b64(b"\xff\x00"), contentType="application/json")
        self.assertEqual(self.spec(binary, "?bytes=plain")["payload"], b64(b"\xff\x00"))

    def test_what_cannot_be_read_is_named(self):
        good = json.dumps({"task": {"queue": self.queue, "type": "t"}})
        self.assertEqual(self.post(b"\xef\xbb\xbf" + good.encode() + b"\r\n")[0], 200)
        for body, cause in [
            (good.encode("utf-16"), "UTF-16"),
            ('{"task": {"queue": "ä"}}'.encode("latin-1"), "not UTF-8"),
            ("{'task': 1}", "line 1, column 2"),
            ("[]", "expected a JSON object"),
            (json.dumps({"task": {"tags": [""] * 260_000}}), "split the request"),
            ('{"task": {"queu": "a"}}', "queu"),
            ('{"task": {"payload": "eA==", "payloadText": "x"}}', "only one of"),
            ('{"task": {"payloadText": 1}}', "must be a string"),
            ('{"task": ' + "[" * 100_000 + "]" * 100_000 + "}", "TaskSpec"),
        ]:
            with self.subTest(cause):
                status, error = self.post(body)
                self.assertEqual((status, error["code"]), (400, "invalid_argument"))
                self.assertIn(cause, error["message"])
        as_form = self.b.http("POST", ENQUEUE, good, {"Content-Type": "application/x-www-form-urlencoded"})
        self.assertEqual((as_form.status, b"--json" in as_form.body), (415, True))

    def test_errors_have_their_details(self):
        status, error = self.post('{"task": {"queue": "no blanks", "type": "t"}}')
        self.assertEqual((status, error["details"][0]["type"]), (400, "google.rpc.BadRequest"))
        self.assertIn(b"task.queue", base64.b64decode(error["details"][0]["value"] + "=="))

    def test_protobuf_and_gzip(self):
        request = class_of(METHODS["EnqueueMany"].input_type)()
        for _ in range(100):
            request.tasks.add(queue=self.queue, type="t")
        headers = {"Content-Type": "application/proto", "Content-Encoding": "gzip", "Accept-Encoding": "br, gzip"}
        answer = self.b.http("POST", path_of("EnqueueMany"), gzip.compress(request.SerializeToString()), headers)
        self.assertEqual(answer.headers["Content-Encoding"], "gzip")
        self.assertEqual(
            len(class_of(METHODS["EnqueueMany"].output_type).FromString(gzip.decompress(answer.body)).results), 100
        )

    def test_what_is_too_large_is_refused(self):
        large = b" " * (64 << 20)
        chunked = iter([large])
        gzipped = (gzip.compress(large), {"Content-Encoding": "gzip"})
        for body, headers in [gzipped, (large[: 9 << 20], {}), (large, {}), (chunked, {})]:
            status, error = self.post(body, JSON | headers)
            self.assertEqual((status, error["code"]), (429, "resource_exhausted"))
            self.assertIn("limits.message", error["message"])
        with socket.create_connection(("127.0.0.1", self.b.web_port), LIMIT) as raw:
            raw.sendall(f"POST {ENQUEUE} HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n".encode())
            raw.sendall(b"Content-Length: 10000000000\r\n\r\n")
            self.assertIn(b" 429 ", raw.makefile("rb").readline())

    def test_get_is_for_methods_that_only_ask(self):
        self.b.enqueue(self.queue)
        query = "?connect=v1&encoding=json&message=" + quote(json.dumps({"name": self.queue}))
        answer = self.b.http("GET", path_of("GetQueue") + query)
        self.assertEqual(
            (json.loads(answer.body)["queue"]["name"], answer.headers["Cache-Control"]), (self.queue, "no-store")
        )
        self.assertEqual(self.b.http("GET", path_of("PurgeQueue") + query).status, 405)
        self.assertEqual(self.b.web("GetQueue", {"name": self.queue})["queue"]["stats"]["available"], "1")

    def test_one_connection_serves_many_calls(self):
        connection = self.b.connect()
        self.addCleanup(connection.close)
        ports = set()
        for method in ["GetStatus", "GetTask", "GetLimits"]:
            connection.request("POST", path_of(method), "{}", JSON)
            connection.getresponse().read()
            ports.add(connection.sock.getsockname())
        self.assertEqual(len(ports), 1)

    def test_a_stream_tells_each_change_and_ends(self):
        task = self.b.enqueue(self.queue)
        with self.b.web_stream("WatchTask", {"taskId": task}) as stream:
            self.assertEqual(next(stream)["task"]["state"], "TASK_STATE_AVAILABLE")
            self.b.finish(self.queue, {"completed": {"result": b64("done")}})
            self.assertEqual(list(stream)[-1]["task"]["result"], b64("done"))
        self.refused("unimplemented", self.b.web, "Work")

    def test_a_deadline_ends_a_wait_and_a_stream(self):
        request = {"taskId": self.b.enqueue(self.queue)}
        self.refused("deadline_exceeded", self.b.web, "WaitTask", request, headers={"Connect-Timeout-Ms": "50"})
        headers = {"Content-Type": "application/connect+json", "Connect-Timeout-Ms": "50"}
        self.assertIn(
            b'"deadline_exceeded"', self.b.http("POST", path_of("WatchTask"), envelope(request), headers).body
        )

    def test_who_leaves_gives_his_watcher_back(self):
        request = {"taskId": self.b.enqueue(self.queue)}

        def watch():
            stream = self.b.web_stream("WatchTask", request)
            self.addCleanup(stream.close)
            return stream if stream.answer.read(1) == b"\0" else None

        for _ in range(2):
            streams = [until(watch) for _ in range(3)]
            self.assertIsNone(watch())
            for stream in streams:
                stream.close()

    def test_other_sites_cannot_steer_it(self):
        own = f"127.0.0.1:{self.b.web_port}"
        for headers, allowed in [
            ({"Host": "evil.example"}, False),
            ({"Host": "127.0.0.1.evil.example:80", "Origin": "http://127.0.0.1.evil.example:80"}, False),
            ({"Origin": "http://evil.example"}, False),
            ({"Origin": "null"}, False),
            ({"Origin": "http://127.0.0.1:1"}, False),
            ({"Sec-Fetch-Site": "cross-site", "Sec-Fetch-Mode": "no-cors"}, False),
            ({"Origin": f"http://{own}", "Sec-Fetch-Site": "same-origin"}, True),
            ({"Host": "queue.example.:8443"}, True),
            ({"Host": "[::1]:7423"}, True),
            ({"Origin": "https://app.example", "Sec-Fetch-Site": "cross-site"}, True),
        ]:
            with self.subTest(headers):
                self.assertEqual(self.post("{}", JSON | headers, path_of("GetStatus"))[0], 200 if allowed else 403)
        asked = self.b.http("OPTIONS", ENQUEUE, headers={"Origin": "https://app.example"})
        self.assertEqual(asked.headers["Access-Control-Allow-Origin"], "https://app.example")
        self.assertIsNone(asked.headers["Access-Control-Allow-Credentials"])
        self.assertIsNone(
            self.b.http("OPTIONS", ENQUEUE, headers={"Origin": "http://evil.example"}).headers[
                "Access-Control-Allow-Origin"
            ]
        )
        self.assertEqual(
            self.b.http("GET", "/", headers={"Sec-Fetch-Site": "cross-site", "Sec-Fetch-Mode": "navigate"}).status, 200
        )

    def test_openapi_describes_every_unary_method(self):
        text = self.b.http("GET", "/openapi.json").body.decode()
        document = json.loads(text)
        self.assertEqual(
            set(document["paths"])
            - {"/tasks/{taskId}/result", "/tasks/result", "/files", "/tasks/{taskId}/files/{name}"},
            {path_of(name) for name in METHODS if not any(STREAMS[name])},
        )
        schemas = document["components"]["schemas"]
        self.assertLessEqual(set(re.findall(r'"#/components/schemas/(\w+)"', text)), set(schemas))
        self.assertIn("0 to 9", schemas["TaskSpec"]["properties"]["priority"]["description"])

    def test_the_port_of_probes_names_this_one(self):
        probes = http.client.HTTPConnection("127.0.0.1", self.b.http_port, timeout=LIMIT)
        self.addCleanup(probes.close)
        probes.request("GET", "/")
        self.assertIn(f"http://127.0.0.1:{self.b.web_port}/", probes.getresponse().read().decode())

    def test_last_errors(self):
        self.b.enqueue(self.queue)
        self.b.enqueue(self.queue)
        self.b.finish(self.queue, {"failed": {"reject": True, "error": {"type": "smtp", "message": "550"}}})
        listed = self.b.web("ListTasks", {"filter": {"queue": self.queue}, "includeLastError": True})["tasks"]
        self.assertEqual(
            [task["lastError"] for task in listed if "lastError" in task], [{"type": "smtp", "message": "550"}]
        )


class Results(SharedBroker):
    def made(self, result=b"0123456789", kind="text/html", **task):
        task = self.b.enqueue(self.queue, **task)
        self.b.finish(self.queue, {"completed": {"result": b64(result), "contentType": kind}})
        return task

    def get(self, task, **headers):
        return self.b.http(
            "GET", f"/tasks/{task}/result", headers={name.replace("_", "-"): value for name, value in headers.items()}
        )

    def link(self, task, lifetime="3600s"):
        return urlsplit(self.b.web("CreateResultLink", {"taskId": task, "lifetime": lifetime})["url"]).path

    def test_it_is_a_plain_resource_without_powers(self):
        answer = self.get(self.made(resultRetention="7200s"))
        self.assertEqual(
            (answer.status, answer.body, answer.headers["Content-Type"]), (200, b"0123456789", "text/html")
        )
        self.assertEqual(
            (answer.headers["Content-Security-Policy"], answer.headers["X-Content-Type-Options"]),
            ("sandbox", "nosniff"),
        )
        self.assertIn(
            int(re.fullmatch(r"private, max-age=(\d+)", answer.headers["Cache-Control"])[1]), range(7200 - LIMIT, 7260)
        )

    def test_validators_and_ranges(self):
        task = self.made()
        tag = self.get(task).headers["ETag"]
        same = self.get(task, If_None_Match=f'"x", W/{tag}')
        self.assertEqual((same.status, same.body, same.headers["ETag"]), (304, b"", tag))
        part = self.get(task, Range="bytes=2-4", If_Range=tag)
        self.assertEqual((part.status, part.body, part.headers["Content-Range"]), (206, b"234", "bytes 2-4/10"))
        self.assertEqual(self.get(task, Range="bytes=2-4", If_Range='"other"').status, 200)
        self.assertEqual(self.get(task, Range="bytes=10-").status, 416)
        head = self.b.http("HEAD", f"/tasks/{task}/result")
        self.assertEqual((head.body, head.headers["Content-Length"]), (b"", "10"))

    def test_a_content_type_cannot_add_headers(self):
        answer = self.get(self.made(kind="text/html\r\nSet-Cookie: a=b"))
        self.assertEqual(
            (answer.headers["Content-Type"], answer.headers["Set-Cookie"]), ("application/octet-stream", None)
        )
        self.assertEqual(
            self.get(self.made("Grüße".encode(), "text/csv")).headers["Content-Type"], "text/csv; charset=utf-8"
        )

    def test_one_that_is_not_finished_is_waited_for(self):
        task = self.b.enqueue(self.queue)
        early = self.get(task)
        self.assertEqual((early.status, early.headers["Cache-Control"]), (202, "no-store"))
        self.assertIn(b"the task has not finished (state: available)", early.body)
        connection = self.b.connect()
        self.addCleanup(connection.close)
        connection.request("GET", f"/tasks/{task}/result", headers={"Prefer": f"respond-async, wait={LIMIT}"})
        self.b.finish(self.queue, {"completed": {"result": b64("late")}})
        self.assertEqual(connection.getresponse().read(), b"late")

    def test_without_a_result_it_says_why(self):
        task = self.b.enqueue(self.queue)
        self.b.finish(self.queue, {"failed": {"reject": True, "error": {"message": "a secret"}}})
        self.assertEqual(self.get(task).status, 409)
        linked = self.b.http("GET", self.link(task))
        self.assertEqual((linked.status, linked.body), (409, b"The task did not complete, so there is no result.\n"))
        self.assertEqual(self.get("0000zzzzzzzzz").status, 404)
        self.assertEqual(self.get("nonsense").status, 400)

    def test_a_link_is_public_until_its_end_and_no_longer(self):
        link = self.link(self.made())
        control = self.b.http("GET", link).headers["Cache-Control"]
        fresh, stale = map(
            int,
            re.fullmatch(r"public, max-age=(\d+), stale-while-revalidate=(\d+), stale-if-error=\2", control).groups(),
        )
        self.assertIn(fresh + stale, range(3600 - LIMIT, 3600))
        for at in range(len("/links/"), len(link)):
            forged = link[:at] + ("B" if link[at] == "A" else "A") + link[at + 1 :]
            self.assertEqual(self.b.http("GET", forged).status, 404, forged)
        self.b.advance(3600)
        self.assertEqual(self.b.http("GET", link).status, 410)


class Port(Case):
    def test_read_only_below_a_prefix(self):
        broker = self.broker("--web.read-only", "--web.url", "https://Ops.Example:443/jobs", dev=True)
        self.assertIn("web.read_only", self.refused("permission_denied", broker.enqueue))
        broker.grpc("Enqueue", {"task": {"queue": "q", "type": "t"}})
        self.refused("permission_denied", broker.web, "PauseQueue", {"name": "q"})
        self.assertTrue(broker.web("GetCaller")["readOnly"])
        behind_proxy = JSON | {"Origin": "https://ops.example"}
        status = json.loads(broker.http("POST", "/jobs" + path_of("GetStatus"), "{}", behind_proxy).body)
        self.assertEqual(status["broker"]["webUrl"], "https://ops.example/jobs/")
        self.assertEqual(broker.http("GET", "/jobs", headers={"Host": "ops.example"}).headers["Location"], "/jobs/")

    def test_connections_have_a_limit_that_spares_the_other_ports(self):
        broker = self.broker("--limits.web-connections", "4", dev=True)
        held = [broker.connect() for _ in range(4)]
        for connection in held:
            connection.request("GET", "/openapi.json")
            connection.getresponse().read()
        self.assertRaises(ConnectionError, broker.web, "GetStatus")
        broker.grpc("GetStatus")
        for connection in held:
            connection.close()

        def is_answered():
            try:
                return broker.web("GetStatus")
            except ConnectionError:
                return None

        until(is_answered)

    def test_a_restart_ends_streams_in_order_and_keeps_links(self):
        broker = self.broker()
        done = broker.enqueue()
        broker.finish("q", {"completed": {"result": b64("kept")}})
        link = urlsplit(broker.web("CreateResultLink", {"taskId": done})["url"]).path
        with (
            broker.web_stream("WatchTask", {"taskId": broker.enqueue()}) as stream,
            socket.create_connection(("127.0.0.1", broker.web_port)),
        ):
            next(stream)
            broker.stop()
            self.refused("unavailable", next, stream)
        broker.start()
        self.assertEqual(broker.http("GET", link).body, b"kept")


if __name__ == "__main__":
    main()
