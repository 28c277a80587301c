#!/usr/bin/python3
"""Files are as durable as their tasks."""

import shutil
import signal
import subprocess
import tempfile
from pathlib import Path

from file_case import CHUNK, FileCase, checksum, content
from harness.messages import child, lease_of
from harness.paths import BIN
from harness.tiers import main
from harness.waiting import LIMIT, until

A, B, C = content(1), content(2), content(3)


class Storage(FileCase):
    @property
    def data(self) -> Path:
        return Path(self.b.folder / "data")

    def offline(self, data: Path, *options: str | Path) -> subprocess.CompletedProcess[str]:
        command = [BIN / "penstock-broker", "--data-dir", data, *options]
        return subprocess.run(command, capture_output=True, text=True, timeout=LIMIT, check=False)

    def set_watermark(self, watermark: int) -> None:
        self.b.options[self.b.options.index("--disk.watermark") + 1] = f"{watermark}B"
        self.crash()

    def test_an_upload_and_an_attempt_continue_after_a_crash(self) -> None:
        self.on_disk()
        task = self.start(child(files=[self.upload("in", A)]))
        lease = lease_of(self.call("Lease", queues=["q"], duration="1h")["deliveries"][0])
        self.call("AttachFile", **lease, file=self.upload("first", B, **lease))
        data = content(4, CHUNK + 1)
        upload = lease | {"name": "second", "fileId": self.part(data[:CHUNK], **lease)["fileId"]}
        self.part(bytes(CHUNK), keepFor="1s")
        self.crash()
        self.assertEqual(self.read_input(task, "in", fencingToken=lease["fencingToken"]), A)
        self.call("AttachFile", **lease, file=self.part(data[CHUNK:], offset=CHUNK, sha256=checksum(data), **upload))
        self.call("Finish", queue="q", outcomes=[lease | {"completed": {}}])
        self.crash()
        self.assertEqual(self.outputs(task), {"first": B, "second": data})
        self.await_files(2)

    def test_a_full_disk_refuses_quickly_and_keeps_nothing(self) -> None:
        self.on_disk("--limits.file=4GiB")
        task = self.start(child(files=[self.upload("in", A)]))
        self.set_watermark(max(shutil.disk_usage(self.data).free - (2 << 30), 0))
        self.assertIn("free some space", self.refused("resource_exhausted", self.part, sizeHint=4 << 30))
        started, aborted = self.part(bytes(CHUNK)), self.part(bytes(CHUNK))
        self.set_watermark(1 << 49)
        message = self.refused("resource_exhausted", self.part, bytes(CHUNK), offset=CHUNK, fileId=started["fileId"])
        self.assertIn("watermark", message)
        self.b.grpc("AbortUpload", {"queue": "q", "fileId": aborted["fileId"]})
        self.await_files(1)
        run = self.take("c")
        self.refused("resource_exhausted", self.attach, run, "out", B)
        self.assertEqual(self.read_input(task, "in"), A)

    def test_backup_and_restore(self) -> None:
        backups = self.enterContext(tempfile.TemporaryDirectory())
        self.on_disk("--backup.dir", backups)
        run = self.handler(files=[self.upload("in", A)], keepInput=True)
        self.attach(run, "out", B)
        run.complete()
        endpoint = f"127.0.0.1:{self.b.grpc_port}"
        subprocess.run([BIN / "penstock", "--endpoint", endpoint, "backup", "create"], check=True, timeout=LIMIT)
        self.b.stop()
        shutil.rmtree(self.data)
        self.offline(self.data, "--restore", f"{backups}/default").check_returncode()
        self.b.start()
        self.assertEqual((self.read_input(run.id, "in"), self.read(run.id, "out")), (A, B))

    def test_a_repair_loses_only_the_corrupt_file(self) -> None:
        self.on_disk()
        large = content(4, 8 * CHUNK)
        run = self.handler(files=[self.upload("in", A)], keepInput=True)
        self.attach(run, "out", B)
        completed = run.complete()
        damaged = self.start(child(files=[self.upload("in", large)]))
        running = self.handler(files=[self.upload("in", C)])
        self.attach(running, "stale", B)
        self.call("CompactStorage")
        until(lambda: self.storage_status().get("done"))
        self.b.stop(signal.SIGKILL)
        needle = large[4 * CHUNK + 100 :][:32]
        for path in (self.data / "db").iterdir():
            if path.suffix != ".log" and needle in (stored := path.read_bytes()):
                path.write_bytes(stored.replace(needle, bytes(len(needle))))
        self.assertNotEqual(self.offline(self.data, "--verify").returncode, 0)
        self.offline(self.data.rename(self.data.with_name("old")), "--repair", "--to", self.data)
        self.b.start()
        self.assertEqual((self.read_input(completed, "in"), self.read(completed, "out")), (A, B))
        self.assertIn("lost to corruption", self.refused("data_loss", self.read_input, damaged, "in"))
        run = self.take("h")
        self.assertEqual(self.read_in(run, "in"), C)
        self.assertEqual(self.outputs(run.complete()), {})
        self.await_files(2)


if __name__ == "__main__":
    main()
