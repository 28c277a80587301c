#!/usr/bin/python3
"""Many, stalled and idle readers."""

import resource

from harness.memory_cap import peak_bytes
from harness.messages import child
from harness.tiers import main
from reader_case import MEMORY, SMALL, ReaderCase, end, item


class Readers(ReaderCase):
    def test_the_default_limits_admit_a_thousand_readers(self) -> None:
        _, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
        resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
        self.on_disk()
        run = self.handler()
        link = self.link(run.id)
        readers = [self.events(link) for _ in range(1000)]
        for number in range(1, 31):
            self.emit(run, number)
        run.complete("done")
        for events in readers:
            self.assertEqual(list(events), [*(item(number, number) for number in range(1, 31)), end(result="done")])

    def test_stalled_readers_use_bounded_memory_and_others_still_finish(self) -> None:
        self.on_disk(*SMALL.split())
        run = self.handler()
        link = self.link(run.id)
        self.stall(link, 200)
        self.await_readers(200)
        large = "x" * 1_000_000
        for _ in range(10):
            self.emit(run, large)
        run.complete(large)
        self.assertTrue(list(self.events(link)) == [*(item(n, large) for n in range(1, 11)), end(result=large)])
        self.assertLess(peak_bytes(self.b.process.pid), MEMORY)

    def test_idle_streams_get_heartbeats_and_their_links_expire(self) -> None:
        self.with_clock()
        task = self.start(child())
        expiring = self.events(self.link(task, lifetime="1h"))
        with self.b.send("GET", self.link(task)) as response:
            self.b.advance(3601)
            self.assertEqual([response.readline(), response.readline()], [b"retry: 1000\n", b":\n"])
        self.assertEqual([event.type for event in expiring], ["failure"])


if __name__ == "__main__":
    main()
