"""Runs steady_load.cc, and judges what it says."""

import queue
import subprocess
import threading
import time

from harness.paths import BIN


def now():
    return time.clock_gettime(time.CLOCK_BOOTTIME)


def broken_promises(counts):
    wanted = dict.fromkeys(("lost", "stored_twice", "run_again", "later_attempts"), 0)
    wanted |= dict.fromkeys(("acknowledged", "stored", "completed"), counts["sent"])
    return [f"{name} is {counts[name]}, not {count}" for name, count in wanted.items() if counts[name] != count]


class SteadyLoad:
    def __init__(self, cluster, *tls, queue_name="steady", program=BIN / "steady_load"):
        self.gaps = []
        self.lines = queue.Queue()
        with open(cluster.folder / "load.log", "ab") as log:
            self.process = subprocess.Popen(
                [program, cluster.endpoints, queue_name, *tls],
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=log,
                text=True,
            )
        self.reader = threading.Thread(target=self.read, daemon=True)
        self.reader.start()
        self.await_flow()

    def read(self):
        for line in self.process.stdout:
            word, *rest = line.split()
            if word == "gap":
                self.gaps.append(tuple(map(float, rest)))
            else:
                self.lines.put((word, rest))
        self.lines.put(("ended", []))

    def expect(self, wanted):
        word, rest = self.lines.get(timeout=180)
        assert word == wanted, f"the load says {word}, not {wanted}"
        return rest

    def await_flow(self):
        """Until a task that is enqueued from now on has been run."""
        print(file=self.process.stdin, flush=True)
        self.expect("flows")

    def longest_gap(self, begin, end):
        """Of those that begin in this time, or reach into it."""
        return max((to - since for since, to in self.gaps if to > begin and since < end), default=0.0)

    def finish(self):
        """Counts of what became of the tasks."""
        self.process.stdin.close()
        counts = {name: int(count) for name, count in (word.split("=") for word in self.expect("end"))}
        self.process.wait()
        return counts

    def close(self):
        self.process.kill()
        self.process.wait()
        self.reader.join()
        self.process.stdin.close()
        self.process.stdout.close()
