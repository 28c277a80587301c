"""Brings enqueues to the broker, many to a message, from any number of threads and event loops.

Threads that wait for their answer do the work: the first sends its task at once, and of those that came meanwhile one
sends all of them next. Only for what nobody waits for, and for event loops, there are threads of the library's.
"""

from __future__ import annotations

import logging
import threading
import time
import uuid
from collections import deque
from typing import Any

from penstock._calls import Calls, Method
from penstock._frames import Answers, Frame, Frames, Part, nobody
from penstock._options import varint
from penstock._proto import task_service_pb2 as pb
from penstock._status import in_doubt
from penstock.errors import Cancelled, DeadlineExceeded, Error, PermissionDenied

_log = logging.getLogger("penstock")
_ENQUEUE_MANY = Method("TaskService/EnqueueMany", pb.EnqueueManyResponse)
# The broker remembers request ids for 10 minutes. Later it would store a repeated message once more.
_SEND_AGAIN = 540.0
# So many messages can be under way without a thread that waits for one of its tasks.
_SENDERS = 2


class Waiter:
    """A thread that waits for the answer to its enqueue, and sends a message if it is told to."""

    __slots__ = ("_lock", "answer")

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._lock.acquire()
        self.answer: Any = None

    def __call__(self, answer: Any) -> None:
        self.answer = answer
        self._lock.release()

    def wait(self) -> Any:
        """The answer, or a Frame to send."""
        self._lock.acquire()
        return self.answer


class Enqueuer:
    def __init__(self, calls: Calls, in_flight_bytes: int) -> None:
        self._calls = calls
        self.in_flight_bytes = in_flight_bytes
        self._lock = threading.Lock()
        self._changed = threading.Condition(self._lock)
        self._frames = Frames()
        self._waiting = 0  # for room, or for the last answer
        self._to_send: deque[Frame] = deque()
        self._work = threading.Condition(self._lock)
        self._senders = 0
        self._sleeping = 0
        self.watched = False  # by _at_exit

    def ask(self, part: Part, waiter: Waiter) -> Any:
        """Enqueues on this thread, and gives the results."""
        with self._lock:
            frame = self._frames.add(part)
        if frame is not None:
            self._send(frame)
        while isinstance(answer := self._wait(part, waiter), Frame):
            self._send(answer)
        if isinstance(answer, Exception):
            raise answer
        return answer

    def _wait(self, part: Part, waiter: Waiter) -> Any:
        try:
            return waiter.wait()
        except BaseException:  # Ctrl-C
            with self._lock:
                part.done = nobody
                if isinstance(waiter.answer, Frame):  # others rely on it
                    self._give_to_sender(waiter.answer)
            raise

    def add(self, part: Part, *, wait_for_room: bool = False) -> None:
        """`part.done` is called once, on a thread that must not be blocked."""
        with self._lock:
            if wait_for_room and self._frames.bytes > self.in_flight_bytes:
                self._wait_for_room(part.deadline)
            frame = self._frames.add(part)
            if frame is not None:
                self._give_to_sender(frame)

    def _wait_for_room(self, deadline: float) -> None:
        self._waiting += 1
        try:
            while self._frames.bytes > self.in_flight_bytes:
                left = deadline - time.monotonic()
                if left <= 0:
                    raise DeadlineExceeded("too much is on its way to the broker already; nothing was sent")
                self._changed.wait(left)
        finally:
            self._waiting -= 1

    def flush(self, timeout: float) -> int:
        """Waits until all is answered. Returns how many bytes are not."""
        limit = time.monotonic() + timeout
        with self._lock:
            self._waiting += 1
            try:
                while self._frames.bytes > 0 and time.monotonic() < limit:
                    self._changed.wait(limit - time.monotonic())
            finally:
                self._waiting -= 1
            return self._frames.bytes

    # Who sends.

    def _hand_on(self, frame: Frame) -> None:
        """Without the lock."""
        with self._lock:
            for part in frame.parts:
                if isinstance(part.done, Waiter):
                    return part.done(frame)
            return self._give_to_sender(frame)

    def _give_to_sender(self, frame: Frame) -> None:
        self._to_send.append(frame)
        if self._sleeping > 0:
            self._work.notify()
        elif self._senders < _SENDERS:
            self._senders += 1
            threading.Thread(target=self._run_sender, name="penstock-sender", daemon=True).start()

    def _run_sender(self) -> None:
        while True:
            with self._lock:
                while not self._to_send:
                    if self._calls.connection.closed:
                        self._senders -= 1
                        return
                    self._sleeping += 1
                    self._work.wait()
                    self._sleeping -= 1
                frame = self._to_send.popleft()
            try:
                self._send(frame)
            except Exception:
                _log.exception("an enqueue failed")
            del frame

    # Sending.

    def _send(self, frame: Frame) -> None:
        """Blocks until the frame is answered, or a caller in it has waited for long enough."""
        sent_before = frame.request is not None
        if frame.request is None:
            request_id = uuid.uuid4().hex.encode()
            frame.request = b"".join([b"\n", varint(len(request_id)), request_id, *[part.data for part in frame.parts]])
            frame.last = time.monotonic() + _SEND_AGAIN
        deadline = min(frame.deadline, frame.last)
        # A queue that is full must not keep back the tasks of others.
        alone = len(frame.parts) == 1
        answer: Any
        try:
            answer = self._calls.ask(
                _ENQUEUE_MANY, frame.request, deadline, lambda error: not (alone or _is_of_broker(error))
            )
        except DeadlineExceeded as error:
            answer = DeadlineExceeded(f"{error}; the outcome is unknown")
        except Error as error:
            answer = in_doubt(error) if sent_before and isinstance(error, PermissionDenied) else error
        except BaseException:
            # Ctrl-C, or a bug: the others in it have nothing to do with that.
            with self._lock:
                self._give_to_sender(frame)
            raise
        if isinstance(answer, DeadlineExceeded):
            with self._lock:
                answers = self._frames.overdue(frame, deadline, answer)
                wanted = deadline < frame.last and frame.deadline != float("inf")
                if wanted:
                    self._give_to_sender(frame)
            self._tell(answers)
            if wanted:
                return
        self._answered(frame, answer)

    def _answered(self, frame: Frame, answer: Any) -> None:
        with self._lock:
            if isinstance(answer, Error):
                answers = self._frames.refused(frame, answer)
            else:
                answers = self._frames.answered(frame, answer.results)
            following = self._frames.next()
            if self._waiting:
                self._changed.notify_all()
        while following is not None:
            self._hand_on(following)
            with self._lock:
                following = self._frames.next()
        self._tell(answers)

    def _tell(self, answers: Answers) -> None:
        for done, answer in answers:
            done(answer)

    def stop(self) -> None:
        """Fails what waits to be sent; what is under way is answered when its connection is closed."""
        error = Cancelled("the client was closed; nothing was sent")
        with self._lock:
            answers: Answers = [(part.done, error) for part in self._frames.take_waiting()]
            self._changed.notify_all()
        self._tell(answers)

    def end_senders(self) -> None:
        """Once the connection is closed."""
        with self._lock:
            self._work.notify_all()


def _is_of_broker(error: Error) -> bool:
    """The limit is the whole broker's, so that no task would pass."""
    return (error.limit or "").startswith(("limits.", "disk."))
