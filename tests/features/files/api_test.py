#!/usr/bin/python3
"""The upload protocol, reads, and the validation of files."""

from typing import Any

from file_case import CHUNK, UNIT, FileCase, checksum, content, names
from harness.messages import child, graph, lease_of, step
from harness.tiers import main


class Api(FileCase):
    def setUp(self) -> None:
        self.with_clock("--limits.file=1MiB")

    def invalid(self, method: str, /, **request: Any) -> str:
        return str(self.refused("invalid_argument", self.call, method, **request))

    def test_parts_may_come_in_any_order_and_twice(self) -> None:
        data = content(1, 3 * CHUNK + 7)
        upload = {"fileId": self.part(data[:CHUNK])["fileId"]}
        last = upload | {"offset": 3 * CHUNK, "sha256": checksum(data)}
        self.part(data[2 * CHUNK : 3 * CHUNK], offset=2 * CHUNK, **upload)
        self.refused("failed_precondition", self.part, data[3 * CHUNK :], **last)
        unfinished = upload | {"name": "f", "size": len(data), "sha256": checksum(data)}
        self.assertIn("incomplete", self.invalid("Enqueue", task=child(files=[unfinished])))
        self.part(data[CHUNK : 3 * CHUNK], offset=CHUNK, **upload)
        file = self.part(data[3 * CHUNK :], **last)
        task = self.start(child(files=[file]))
        self.assertEqual(self.part(data[3 * CHUNK :], **last), file)
        self.part(bytes(CHUNK), offset=CHUNK, **upload)
        self.refused("failed_precondition", self.part, bytes(CHUNK), offset=3 * CHUNK, **upload)
        self.assertEqual(self.read_input(task, "f"), data)
        self.await_files(len(data) // UNIT)

    def test_ranges(self) -> None:
        data = content(1, 2 * CHUNK)
        file = self.upload("Report.HTML", data)
        self.assertEqual(file["contentType"], "text/html")
        task = self.start(child(files=[file, self.upload("empty", b"")]))
        self.assertEqual(self.read(task, fileId=file["fileId"], offset=CHUNK - 2, length=5), data[CHUNK - 2 :][:5])
        self.assertEqual(self.read_input(task, "Report.HTML", offset=len(data)), b"")
        self.assertEqual(self.call("ReadFile", taskId=task, name="Report.HTML", input=True, length=0), {"file": file})
        self.assertEqual(self.read_input(task, "empty"), b"")
        self.refused("out_of_range", self.read_input, task, "empty", offset=1)
        self.refused("failed_precondition", self.read, task, "other")
        self.assertIn("Report.HTML, empty", self.refused("not_found", self.read, task, "other", input=True))
        self.refused("not_found", self.read, task, fileId=self.upload("foreign", b"x")["fileId"])

    def test_an_output_never_falls_back_to_the_input_with_its_name(self) -> None:
        run = self.handler(files=[self.upload("doc", b"secret")])
        self.assertIn("`input`", self.refused("failed_precondition", self.read, run.id, "doc"))
        self.assertIn("`input`", self.refused("not_found", self.read, run.reject(), "doc"))
        self.refused("not_found", self.call, "CreateFileLink", taskId=run.id, name="doc")
        self.assertEqual(self.read_input(run.id, "doc"), b"secret")

    def test_an_upload_expires_or_is_aborted_unless_a_task_has_it(self) -> None:
        brief, aborted, used = (self.upload("f", content(seed), keepFor="60s") for seed in range(3))
        later = self.upload("f", content(3))
        task = self.start(child(files=[used]))
        self.call("AbortUpload", queue="other", fileId=later["fileId"])
        for file in (aborted, aborted, used):
            self.call("AbortUpload", queue="q", fileId=file["fileId"])
        self.await_files(3)
        self.refused("not_found", self.part, fileId=aborted["fileId"])
        self.b.advance(61)
        self.await_files(2)
        self.assertIn("upload it again", self.invalid("EnqueueMany", tasks=[child(), child(files=[brief])]))
        self.assertEqual(self.count("enqueuedTotal"), 1)
        self.b.advance(3600)
        self.await_files(1)
        self.assertEqual(self.read_input(task, "f"), content(2))

    def test_a_file_above_the_limit_is_deleted(self) -> None:
        self.assertIn("limits.file", self.refused("invalid_argument", self.part, sizeHint=(1 << 20) + 1))
        self.upload("fits", bytes(1 << 20), queue="other")
        self.assertIn("limits.file", self.refused("invalid_argument", self.upload, "f", bytes((1 << 20) + 1)))
        self.assertEqual(self.count("storedBytes"), 0)

    def test_every_part_gets_the_error_that_ended_its_upload(self) -> None:
        upload = {"fileId": self.part(bytes(CHUNK))["fileId"]}
        for offset in (1 << 20, CHUNK):
            error = self.refused("invalid_argument", self.part, bytes(CHUNK), offset=offset, **upload)
            self.assertIn("limits.file", error)

    def test_invalid_files(self) -> None:
        file = self.upload("f", b"x")
        for name in ("", ".", "..", "a/b", "a\\b", "a\nb", "x" * 256):
            self.refused("invalid_argument", self.part, name=name)
            self.assertIn("files[0].name", self.invalid("Enqueue", task=child(files=[file | {"name": name}])))
        for fields in ({"offset": 1}, {"sha256": "A" * 64}, {"contentType": "a\r\nb: c"}, {"keepFor": "0s"}):
            self.refused("invalid_argument", self.part, **fields)
        self.assertIn("sha256", self.refused("invalid_argument", self.part, b"short"))
        for change in ({"size": 2}, {"sha256": "0" * 64}, {"fileId": "guessed"}):
            self.invalid("Enqueue", task=child(files=[file | change]))
        self.assertIn("two files", self.invalid("Enqueue", task=child(files=[file, file])))

    def test_where_files_are_not_allowed(self) -> None:
        files = [self.upload("f", b"x")]
        nested = {"queue": "q", **graph(step("s", task={"files": files}))}
        for task in (child(files=files), nested):
            schedule = {"name": "s", "times": {"cron": "0 0 1 1 *"}, "task": task}
            self.assertIn("files", self.invalid("CreateSchedule", schedule=schedule))
        signalled = child(files=files, uniqueKey={"key": "k"}, signal={"name": "go"})
        self.assertIn("SignalTask", self.invalid("Enqueue", task=signalled))
        task = self.start(child())
        self.assertIn("cannot be changed", self.invalid("UpdateTask", taskId=task, spec={"files": files}))
        self.assertIn("cannot be changed", self.invalid("UpdateTask", taskId=task, updateMask="files"))

    def test_a_lost_lease_ends_every_call(self) -> None:
        run = self.handler(files=[file := self.upload("f", b"x")])
        self.refused("aborted", self.part, queue="other", **lease_of(run.delivery))
        run.reject()
        self.refused("aborted", self.part, **lease_of(run.delivery))
        self.refused("aborted", run.call, "AttachFile", file=file)
        self.refused("aborted", self.read_in, run, "f")

    def test_lists_omit_files(self) -> None:
        run = self.handler(files=[self.upload("in", b"x")], keepInput=True)
        self.attach(run, "out", b"y")
        task = self.get(run.complete())
        self.assertEqual((names(task["spec"]), names(task)), (["in"], ["out"]))
        listed = self.call("ListTasks", filter={"queue": "q", "states": ["TASK_STATE_COMPLETED"]})["tasks"][0]
        self.assertEqual((names(listed["spec"]), names(listed)), ([], []))

    def test_a_link_needs_a_file_only_once_the_task_has_finished(self) -> None:
        run = self.handler()
        self.assertIn("/downloads/", self.call("CreateFileLink", taskId=run.id, name="out")["url"])
        self.refused("not_found", self.call, "CreateFileLink", taskId=run.complete(), name="out")

    def test_the_errors_for_large_values_name_files(self) -> None:
        large = "x" * ((1 << 20) + 1)
        self.assertIn("in the task's files", self.invalid("Enqueue", task=child(payloadText=large)))
        self.assertIn("attach large data as a file", self.handler().report({"completed": {"result": "AAAA" * 400_000}}))


if __name__ == "__main__":
    main()
