"""Talks to the driver of a library: requests and answers, and events; tests/languages/README.md describes them."""

import contextlib
import itertools
import json
import os
import re
import signal
import subprocess
import threading
import time
from collections.abc import Callable
from typing import Any

from kit.problem import LIMIT, Problem

Json = dict[str, Any]
_CONNECTION = ("PENSTOCK_ENDPOINT", "PENSTOCK_TOKEN", "PENSTOCK_TLS")
_START_LIMIT = 100.0  # seconds for an interpreter to start on a busy machine


class Driver:
    """A driver that runs, until close() or until it ends by itself."""

    def __init__(
        self, command: list[str], note: Callable[[str, str], None], variables: dict[str, str] | None = None
    ) -> None:
        """`note` is told each line: whose it is, and the line. Any thread may call it."""
        self.command = command
        self.note = note
        self._numbers = itertools.count(1)
        self._changed = threading.Condition()
        self._answers: dict[int, Json] = {}
        self._events: list[Json] = []
        self._log: list[str] = []
        self._awaited = 0  # the lines that await_log has passed
        self._on_run: Callable[[Json], Json | None] | None = None
        self._open_runs: set[int] = set()
        self._old = {"of": 0, "run": 0}  # numbers of requests and runs up to which events are of earlier cases
        self._last = {"of": 0, "run": 0}
        self._started = False
        self._ended = False
        self._writing = threading.Lock()
        # The user's own connection variables must not reach the library.
        environment = {name: value for name, value in os.environ.items() if not name.startswith(_CONNECTION)}
        environment.update(variables or {})
        pipe = subprocess.PIPE
        self._process = subprocess.Popen(
            command, stdin=pipe, stdout=pipe, stderr=pipe, env=environment, text=True, encoding="utf-8"
        )
        for read in (self._read, self._read_log):
            threading.Thread(target=read, daemon=True).start()

    def send(self, request: Json) -> int:
        """Returns the number of the request."""
        with self._changed:
            number = self._last["of"] = next(self._numbers)
            if request["do"] == "end":
                self._open_runs.discard(request["run"])
        line = json.dumps({"id": number, **request}, ensure_ascii=False)
        self.note(">", line)
        assert self._process.stdin is not None
        try:
            with self._writing:
                self._process.stdin.write(line + "\n")
                self._process.stdin.flush()
        except OSError:
            raise self._gone() from None
        return number

    def freeze(self, seconds: float, before_resume: Callable[[], None]) -> None:
        """Stops the process for that long, as a serverless platform does between invocations."""
        self._process.send_signal(signal.SIGSTOP)
        try:
            time.sleep(seconds)
            before_resume()
        finally:
            self._process.send_signal(signal.SIGCONT)

    def answer(self, number: int, what: str, limit: float = LIMIT) -> Json:
        """Waits for the answer to a request."""
        with self._changed:
            if not self._started:
                limit += _START_LIMIT
            if not self._changed.wait_for(lambda: number in self._answers or self._ended, limit):
                raise Problem(f"no answer to {what} after {limit:.0f} s")
            if number not in self._answers:
                raise self._gone()
            return self._answers.pop(number)

    def has_response(self, number: int) -> bool:
        with self._changed:
            return number in self._answers

    def ask(self, request: Json) -> Json:
        return self.answer(self.send(request), request["do"])

    def event(self, wanted: Callable[[Json], bool], what: str) -> Json:
        """Waits for the first event that is wanted, and takes it. Those before it stay."""
        found: list[Json] = []

        def look() -> bool:
            found.extend(itertools.islice((event for event in self._events if wanted(event)), 1))
            return bool(found)

        with self._changed:
            if not self._changed.wait_for(lambda: look() or self._ended, LIMIT):
                others = [json.dumps(event, ensure_ascii=False)[:200] for event in self._events[-3:]]
                raise Problem(f"no event {what} after {LIMIT:.0f} s; there are {', '.join(others) or 'none'}")
            if not found:
                raise self._gone()
            self._events.remove(found[0])
            return found[0]

    def events(self, wanted: Callable[[Json], bool]) -> list[Json]:
        """Those that have come so far and that nobody took."""
        with self._changed:
            return [event for event in self._events if wanted(event)]

    def await_log(self, pattern: str) -> None:
        """Waits for a matching line on standard error, and passes the lines so far."""
        with self._changed:
            if not self._changed.wait_for(
                lambda: any(re.search(pattern, line) for line in self._log[self._awaited :]), LIMIT
            ):
                raise Problem(f"no log line matches {pattern!r} after {LIMIT:.0f} s")
            self._awaited = len(self._log)

    def check_not_logged(self, pattern: str) -> None:
        with self._changed:
            if lines := [line for line in self._log if re.search(pattern, line)]:
                raise Problem(f"a log line matches {pattern!r}: {lines[0]}")

    def on_run(self, answer: Callable[[Json], Json | None] | None) -> None:
        """`answer` says at once how a handler that begins shall end; None, or no `answer`: somebody else does."""
        with self._changed:
            self._on_run = answer

    def open_runs(self) -> list[int]:
        """Handlers that wait to be told how to end."""
        with self._changed:
            return sorted(self._open_runs)

    def forget(self) -> None:
        """Ends a case: what came and was not taken goes."""
        with self._changed:
            self._events.clear()
            self._log.clear()
            self._awaited = 0
            self._answers.clear()
            self._open_runs.clear()
            self._old = dict(self._last)
            self._on_run = None

    def close(self) -> None:
        """Ends it with its input. Problem: it goes on."""
        assert self._process.stdin is not None
        with contextlib.suppress(OSError):  # it has ended
            self._process.stdin.close()
        try:
            code = self._process.wait(LIMIT)
        except subprocess.TimeoutExpired:
            self.kill()
            raise Problem("the driver did not end with its input") from None
        if code != 0:
            raise Problem(f"the driver ended with exit code {code}")

    def kill(self) -> None:
        self._process.kill()
        self._process.wait()

    def _gone(self) -> Problem:
        return Problem(f"the driver has ended, with exit code {self._process.wait(LIMIT)}")

    def _read(self) -> None:
        assert self._process.stdout is not None
        for line in self._process.stdout:
            self.note("<", line.rstrip("\n"))
            try:
                said = json.loads(line)
            except ValueError:
                self.note("!", "the line before is no JSON object")
                self._process.kill()
                break
            self._take(said)
        with self._changed:
            self._ended = True
            self._changed.notify_all()

    def _take(self, said: Json) -> None:
        with self._changed:
            self._started = True
            if "event" not in said:
                self._answers[said.get("id", 0)] = said
                self._changed.notify_all()
                return
            if any(said.get(kind, number + 1) <= number for kind, number in self._old.items()):
                return
            runs = {"run": [said], "batch": said.get("runs", [])}.get(said["event"], [])
            self._last["run"] = max([self._last["run"], *(run["run"] for run in runs)])
            self._open_runs.update(run["run"] for run in runs)
            self._events.append(said)
            self._changed.notify_all()
            on_run = self._on_run
        if on_run is not None:
            for order in filter(None, map(on_run, runs)):
                self.send(order)

    def _read_log(self) -> None:
        assert self._process.stderr is not None
        for line in self._process.stderr:
            self.note("#", line.rstrip("\n"))
            with self._changed:
                self._log.append(line)
                self._changed.notify_all()
