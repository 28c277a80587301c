#!/usr/bin/python3
"""The broker's memory during transfers on the web port."""

from harness.memory_cap import peak_bytes
from harness.tiers import main, slow
from http_case import DATA, MIB, HttpFileCase


class Memory(HttpFileCase):
    def test_memory_does_not_grow_with_a_download(self) -> None:
        self.on_disk()
        path = self.with_input(self.upload(DATA * 4))
        self.crash()
        self.fetch(path)  # fills the store's cache
        before = peak_bytes(self.b.process.pid)
        stalled = [self.enterContext(self.b.send("GET", path)) for _ in range(16)]
        self.assertTrue(stalled[0].read() == DATA * 4)
        self.assertLess(peak_bytes(self.b.process.pid) - before, 64 * MIB)

    @slow
    def test_memory_does_not_grow_with_an_upload(self) -> None:
        self.on_disk("--limits.file", "1GiB")
        self.upload(DATA for _ in range(30))  # fills the store's buffers
        before = peak_bytes(self.b.process.pid)
        self.assertEqual(int(self.upload(DATA for _ in range(80))["size"]), 80 * len(DATA))
        self.assertLess(peak_bytes(self.b.process.pid) - before, 128 * MIB)


if __name__ == "__main__":
    main()
