#!/usr/bin/python3
"""Uploads and downloads on the web port."""

import hashlib
import json
import socket
import ssl
import struct
import subprocess
import tempfile
from urllib.parse import quote, urlsplit

from harness.broker import Case
from harness.messages import Json, lease_of
from harness.paths import BIN
from harness.tiers import main
from harness.waiting import until
from http_case import CHUNKED, DATA, EXPECT, KIB, MIB, HttpFileCase, chunk, head, response_on


class Uploads(HttpFileCase):
    def test_files_of_any_size_arrive_intact(self) -> None:
        self.on_disk()
        for size in 0, 1, 64 * KIB, 64 * KIB + 1, MIB, len(DATA):
            data = DATA[:size]
            for body in data, (data[at : at + 3001] for at in range(0, size, 3001)):
                with self.subTest(size=size, chunked=body is not data):
                    file = self.upload(body)
                    self.assert_describes(file, data)
                    response = self.fetch(self.with_input(file), Accept_Encoding="gzip")
                    self.assertEqual((response.status, response.headers["Content-Length"]), (200, str(size)))
                    self.assertTrue(response.body == data)

    def test_a_connection_serves_several_transfers(self) -> None:
        self.with_clock()
        connection = self.b.connect()
        self.addCleanup(connection.close)
        connection.connect()
        first = connection.sock
        for data in DATA[: 2 * MIB], b"", b"x":
            connection.request("POST", "/files?queue=q&name=a", data)
            path = self.with_input(json.load(connection.getresponse()))
            for method, expected in ("HEAD", b""), ("GET", data):
                connection.request(method, path)
                self.assertTrue(connection.getresponse().read() == expected)
        self.assertIs(connection.sock, first)

    def test_a_slow_caller_gets_100_continue_and_delays_nobody(self) -> None:
        self.with_clock()
        connection = self.connect(head(EXPECT, "Content-Length: 4"))
        self.assertEqual(connection.recv(100), b"HTTP/1.1 100 Continue\r\n\r\n")
        for byte in b"slow":
            self.upload(b"other")
            connection.sendall(bytes([byte]))
        self.assert_describes(response_on(connection)[1], b"slow")

    def test_stalled_uploads_do_not_block_others(self) -> None:
        self.with_clock()
        self.configure("q")
        stalled = [self.connect(head(CHUNKED) + chunk(DATA[: 64 * KIB])) for _ in range(40)]
        # An upload sends a small part only when all large ones are taken.
        self.await_stored(64 * KIB)
        self.assert_describes(self.upload(DATA[: 2 * MIB]), DATA[: 2 * MIB])
        for connection in stalled:
            connection.sendall(chunk(b""))
            self.assert_describes(response_on(connection)[1], DATA[: 64 * KIB])

    def test_the_upload_of_a_vanished_caller_is_deleted(self) -> None:
        self.on_disk()
        self.configure("q")
        for reset in False, True:
            connection = self.connect(head(CHUNKED) + chunk(DATA))
            self.await_stored(MIB)
            connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", reset, 0))
            connection.close()
            self.await_nothing_stored()

    def test_a_disconnect_that_arrives_with_the_last_data_is_noticed(self) -> None:
        self.on_disk()
        self.configure("q")
        connection = self.connect(head(CHUNKED) + chunk(DATA[:MIB]))
        self.await_stored(MIB)
        # The data and the FIN leave in one segment.
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_CORK, 1)
        connection.sendall(chunk(b"x"))
        connection.close()
        # After a minute, the limit on a stalled body deletes the upload anyway.
        until("the upload is deleted", lambda: self.count("storedBytes") == 0, seconds=45)

    def test_an_oversized_file_is_rejected_at_once(self) -> None:
        self.on_disk("--limits.file", "2MiB")
        self.configure("q")
        length = f"Content-Length: {2 * MIB + 1}"
        # None of these requests is complete.
        for request in head(length, EXPECT), head(length), head(CHUNKED) + chunk(DATA):
            status, error = response_on(self.connect(request))
            self.assertEqual(status, 413, error)
            self.assertIn("limits.file", error["message"])
        # This client reads only after it has sent everything.
        self.assertEqual(self.post(DATA * 3).status, 413)
        self.await_nothing_stored()
        self.upload(DATA[: 2 * MIB])

    def test_invalid_requests_are_rejected(self) -> None:
        self.with_clock()
        for name in "", ".", "..", "a/b", "a\\b", "a\r\nSet-Cookie: x", "a\0b", "x" * 256:
            self.assertEqual(self.post(b"x", name=name).status, 400, name)
        for query in {"queue": ""}, {"offset": "65536"}, {"sha256": "0" * 64}, {"fileName": "x"}:
            self.assertEqual(self.post(b"x", None, None, **query).status, 400, query)
        for headers in {"Content-Encoding": "gzip"}, {"Content-Type": "multipart/form-data; boundary=x"}:
            self.assertEqual(self.post(b"x", headers).status, 415, headers)
        self.assertEqual(response_on(self.connect(head("Content-Length: 1", EXPECT, name="%FF")))[0], 400)
        put = self.connect(head("Content-Length: 1", EXPECT).replace(b"POST", b"PUT"))
        self.assertEqual(put.recv(12), b"HTTP/1.1 405")
        self.assertIn("files[0]", self.refused("invalid_argument", self.start, {"type": "h", "files": [None]}))

    def test_the_content_type_comes_from_the_header_or_the_name(self) -> None:
        self.with_clock()
        for sent, stored in ("text/x-rows", "text/x-rows"), ("application/x-www-form-urlencoded", "application/pdf"):
            self.assertEqual(self.upload(b"x", {"Content-Type": sent}, name="a.pdf")["contentType"], stored)

    def test_tls(self) -> None:
        tls = self.enterContext(tempfile.TemporaryDirectory()) + "/tls"
        subprocess.run([BIN / "penstock", "tls", "init", tls], check=True, capture_output=True)
        self.with_clock("--tls.cert", f"{tls}/broker.pem", "--tls.key", f"{tls}/broker.key", "--limits.file", "3MiB")
        context = ssl.create_default_context(cafile=f"{tls}/ca.pem")

        def send(body: bytes) -> tuple[int, Json]:
            with context.wrap_socket(self.connect(b""), server_hostname="127.0.0.1") as connection:
                connection.sendall(head(CHUNKED) + body)
                return response_on(connection)

        self.assert_describes(send(chunk(DATA[: 3 * MIB]) + chunk(b""))[1], DATA[: 3 * MIB])
        self.assertEqual(send(chunk(DATA))[0], 413)


class Permissions(HttpFileCase):
    def test_permissions_apply_before_the_body(self) -> None:
        rights = {"root": "all", "app": "submit", "other": "submit", "viewer": "read", "worker": "work"}
        self.on_disk(access=[{"who": [who], "queues": ["q"], "rights": [right]} for who, right in rights.items()])
        for header, status in ("X: y", 401), ("Authorization: Bearer viewer", 403):
            self.assertEqual(response_on(self.connect(head(header, EXPECT, "Content-Length: 9")))[0], status)
        self.assertEqual(self.post(b"x", token="app", queue="foreign").status, 403)
        self.token = "app"
        path = self.with_input(self.upload(b"in"))
        for who, status in (None, 401), ("viewer", 403), ("other", 403), ("worker", 403), ("app", 200), ("root", 200):
            self.assertEqual(self.b.http("GET", path, token=who).status, status, who)

        self.token = "worker"
        (delivery,) = self.call("Lease", queues=["q"], duration="1h")["deliveries"]
        self.assertEqual([file["name"] for file in delivery["spec"]["files"]], ["a.bin"])
        lease = lease_of(delivery)
        path = path.removesuffix("?input=true")
        self.assertEqual(self.b.http("GET", f"{path}?fencingToken={lease['fencingToken']}", token="worker").body, b"in")
        self.assertEqual(self.post(b"out").status, 403)
        self.call("AttachFile", file=self.upload(DATA[: 2 * MIB], **lease), **lease)
        self.call("Finish", queue="q", outcomes=[lease | {"completed": {}}])
        self.assertTrue(self.b.http("GET", path, token="app").body == DATA[: 2 * MIB])

    def test_only_allowed_origins_may_upload(self) -> None:
        self.with_clock("--web.origins", "https://app.example")
        form = {"Sec-Fetch-Site": "cross-site", "Sec-Fetch-Mode": "navigate"}
        for headers in {"Origin": "https://other.example"}, {"Origin": "null"}, form, {"Host": "other.example"}:
            self.assertEqual(self.post(b"x", headers).status, 403, headers)
        origin = {"Origin": "https://app.example"}
        for response, status in (self.b.http("OPTIONS", "/files", None, origin), 204), (self.post(b"x", origin), 200):
            self.assertEqual(response.status, status)
            self.assertEqual(response.headers["Access-Control-Allow-Origin"], origin["Origin"])
        path = self.with_input(self.upload(b"x"))
        self.assertEqual(self.fetch(path, Origin="https://other.example").status, 403)

    def test_a_read_only_port_rejects_uploads(self) -> None:
        self.with_clock("--web.read-only")
        self.assertEqual(self.post(b"x").status, 403)


class Prefix(Case):
    def test_the_path_prefix_may_be_named_files(self) -> None:
        broker = self.broker("--web.url", "http://localhost/files/", dev=True)
        self.assertEqual(broker.http("GET", "/files").status, 307)
        for path in "/files", "/files/files":
            self.assertEqual(broker.http("POST", f"{path}?queue=q&name=a", b"x").status, 200)


class Downloads(HttpFileCase):
    def setUp(self) -> None:
        self.with_clock()

    def test_ranges_and_validators(self) -> None:
        data, size = DATA[:MIB], MIB
        path = self.with_input(self.upload(data))
        tag = f'"{hashlib.sha256(data).hexdigest()}"'
        ranges = {"0-0": (0, 1), "65535-600000": (65535, 600001), "-7": (size - 7, size), "9-99999999": (9, size)}
        for text, (begin, end) in ranges.items():
            response = self.fetch(path, Range=f"bytes={text}", If_Range=tag)
            self.assertEqual(response.status, 206)
            self.assertEqual(response.headers["Content-Range"], f"bytes {begin}-{end - 1}/{size}")
            self.assertTrue(response.body == data[begin:end], text)
        outside = self.fetch(path, Range=f"bytes={size}-")
        self.assertEqual((outside.status, outside.headers["Content-Range"]), (416, f"bytes */{size}"))
        self.assertTrue(self.fetch(path, Range="bytes=0-0", If_Range='"other"').body == data)
        self.assertEqual(self.fetch(path, If_None_Match=tag).status, 304)
        for required, status in (tag, 206), ("*", 206), ('"other"', 412):
            self.assertEqual(self.fetch(path, Range="bytes=0-0", If_Match=required).status, status)
        headers = self.b.http("HEAD", path).headers
        self.assertEqual([headers[name] for name in ("Content-Length", "ETag")], [str(size), tag])
        self.assertEqual(self.b.http("DELETE", path).status, 405)

    def test_a_name_never_becomes_header_text(self) -> None:
        names = {
            'a"; filename="b.exe': "a__ filename__b.exe",
            "März 100%.html": "M__rz 100_.html",
            "?#&+.txt": "___+.txt",
            "result": "result",
            "stream": "stream",
            "app.js": "app.js",
            "x" * 255: "x" * 255,
        }
        for name, fallback in names.items():
            path = self.with_input(self.upload(b"<script>", {"Content-Type": "text/html"}, name=name))
            for response in self.fetch(path), self.fetch(self.link(path.split("/")[2], name, input=True)):
                expected = {
                    "Content-Disposition": f"attachment; filename=\"{fallback}\"; filename*=UTF-8''{quote(name)}",
                    "Content-Security-Policy": "sandbox",
                    "Content-Type": "text/html",
                    "X-Content-Type-Options": "nosniff",
                }
                self.assertEqual({header: response.headers[header] for header in expected}, expected)
                self.assertEqual(response.body, b"<script>")
        for name in "..%2F..%2Fx", "%FF", "":
            self.assertIn(self.fetch(f"{path.rpartition('/')[0]}/{name}").status, (400, 202), name)

    def test_a_stored_content_type_cannot_add_a_header(self) -> None:
        file = self.upload(b"x")
        self.refused("invalid_argument", self.with_input, file | {"contentType": "text/html\r\nSet-Cookie: a=b"})
        for content_type in "text/plain; \u010d\u010aSet-Cookie: a=b", "html":
            headers = self.fetch(self.with_input(file | {"contentType": content_type})).headers
            self.assertEqual((headers["Content-Type"], headers["Set-Cookie"]), ("application/octet-stream", None))

    def test_an_output_and_an_input_may_have_the_same_name(self) -> None:
        run = self.handler(files=[self.upload(b"in")], keepInput=True)
        path = f"/tasks/{run.id}/files/a.bin"
        run.call("AttachFile", file=self.upload(b"out", **lease_of(run.delivery)))
        self.assertRegex(self.fetch(path).body, rb"not finished.*\?input=true")
        early = self.fetch(f"{path}?input=true")
        self.assertEqual((early.body, early.headers["Cache-Control"]), (b"in", "no-store"))
        run.complete()
        self.assertEqual([self.fetch(path + query).body for query in ("", "?input=true")], [b"out", b"in"])
        self.assertRegex(self.fetch(path).headers["Cache-Control"], "^private, max-age=")
        self.assertEqual(self.fetch(f"{path}?input=yes").status, 400)
        missing = self.fetch(f"{path}x")
        self.assertEqual(missing.status, 404)
        self.assertIn("a.bin", json.loads(missing.body)["message"])

    def test_a_link_for_an_output_never_serves_the_input(self) -> None:
        for outcome, status in ({"completed": {}}, 404), ({"failed": {"reject": True}}, 409):
            run = self.handler(files=[self.upload(b"secret")], keepInput=True)
            link = self.link(run.id, "a.bin")
            self.assertEqual(self.fetch(link).status, 202)
            run.end(outcome)
            self.assertEqual(self.fetch(link).status, status)
            self.assertEqual(self.fetch(self.link(run.id, "a.bin", input=True)).body, b"secret")

    def test_a_link_behaves_as_a_result_link(self) -> None:
        run = self.handler()
        link = self.link(run.id, "a.bin", lifetime="600s")
        early = self.fetch(link)
        self.assertEqual((early.status, early.body), (202, b"This file is not ready yet.\n"))
        self.assertEqual(self.fetch(f"/tasks/{run.id}/files/a.bin?input=true").status, 404)
        waiting = self.connect(f"GET {link}?wait=1h HTTP/1.1\r\nHost: localhost\r\n\r\n".encode())
        run.call("AttachFile", file=self.upload(b"{}", **lease_of(run.delivery)))
        run.complete()
        self.assertEqual(response_on(waiting), (200, {}))
        headers = self.fetch(link, Origin="https://other.example").headers
        self.assertEqual(headers["Access-Control-Allow-Origin"], "*")
        self.assertRegex(headers["Cache-Control"], r"^public, max-age=\d\d\d?, stale-while-revalidate=")
        result = urlsplit(self.call("CreateResultLink", taskId=run.id)["url"]).path
        for forged in link[:-4], link.replace("/downloads/", "/links/"), result.replace("/links/", "/downloads/"):
            self.assertEqual(self.fetch(forged).status, 404)
        self.b.advance(601)
        self.assertEqual(self.fetch(link).status, 410)

    def test_a_link_to_a_dead_task_does_not_show_its_error(self) -> None:
        run = self.handler()
        link = self.link(run.id, "a.bin")
        run.reject()
        response = self.fetch(link)
        self.assertEqual((response.status, response.body), (409, b"The task did not complete, so there is no file.\n"))

    def test_a_link_has_the_host_of_its_request(self) -> None:
        request = {"taskId": self.start({"type": "h"}), "name": "a"}
        url = self.b.web("CreateFileLink", request, headers={"Host": "localhost:9000"})["url"]
        self.assertRegex(url, "^http://localhost:9000/downloads/")

    def test_a_download_is_cut_short_if_its_file_is_deleted(self) -> None:
        path = self.with_input(self.upload(DATA * 4))  # more than the sockets buffer
        with self.b.send("GET", path) as response:
            self.call("DeleteTask", taskId=path.split("/")[2])
            self.assertLess(len(response.read(4 * len(DATA))), 4 * len(DATA))


if __name__ == "__main__":
    main()
