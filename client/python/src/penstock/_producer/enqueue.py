"""Brings enqueues to the broker, many to a message, from any number of threads and event loops.

Threads that wait for their answer do the work: the first sends its task at once, and of those that came meanwhile one
sends all of them next. Only for what nobody waits for, and for event loops, there are threads of the library's.

Any broker of a cluster passes a message on to the leader of its partition, but its tasks have to be of one. So at the first
sign of partitions the client asks for them, and from then on each has messages and threads of its own.

Calls that a quota rejects move to a lane for their queue, which also has its own threads, so they delay no other queue.
"""

from __future__ import annotations

import contextlib
import copy
import logging
import math
import os
import threading
from collections import deque
from typing import Any

from penstock._clock import monotonic
from penstock._producer.frames import Answers, Frame, Frames, Part, nobody
from penstock._proto import task_service_pb2 as pb
from penstock._rpc import fork, intercept
from penstock._rpc.calls import Calls, Method
from penstock._rpc.connection import Way
from penstock._rpc.gevent import start_daemon
from penstock._rpc.placement import Placement, ask_placement
from penstock._status import NotTaken, in_doubt
from penstock.errors import Cancelled, DeadlineExceeded, Error, InvalidArgument, PermissionDenied, Unavailable

_log = logging.getLogger("penstock")
ENQUEUE_MANY = Method("TaskService/EnqueueMany", pb.EnqueueManyResponse)
# The broker remembers request ids for 10 minutes. Later it would store a repeated message once more.
SEND_AGAIN = 540.0
# The tag of EnqueueManyRequest.request_id, and its length of 32 bytes.
_REQUEST_ID_HEAD = b"\x0a\x20"
# So many messages can be under way without a thread that waits for one of its tasks.
_SENDERS = 2
# Beyond this many lanes, calls wait for their quotas in the partition's messages.
_MAX_LANES = 64
# A sign of partitions may deceive, so a broker is asked for them only this often.
_ASK_EVERY = 5.0
# The ids of partition 0 sort before this.
_IDS_OF_OTHERS = "02"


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
        # A message that stayed here would be sent once more after Ctrl-C.
        answer, self.answer = self.answer, None
        return answer


class _Senders:
    """The threads for the messages of one partition. They may all be waiting for its leader."""

    def __init__(self, lock: threading.Lock) -> None:
        self.to_send: deque[Frame] = deque()
        self.work = threading.Condition(lock)
        self.running = 0
        self.sleeping = 0
        self.retired = False


class _Mixed(Exception):
    """A message has tasks of two partitions. No broker has stored it, whatever became of its attempts."""


class Enqueuer:
    def __init__(self, calls: Calls, in_flight_bytes: int) -> None:
        self._calls = calls
        self.in_flight_bytes = in_flight_bytes
        self._lock = threading.Lock()
        self._changed = threading.Condition(self._lock)
        self._placement = Placement()
        self._asked: dict[str, float] = {}  # when each broker was last asked for the placement
        self._partitions = [Frames()]
        # Also those of an earlier placement, whose messages may still be under way.
        self._senders = {self._partitions[0]: _Senders(self._lock)}
        self._lanes: dict[frozenset[str], Frames] = {}
        self._waiting = 0  # for room, or for the last answer
        self.watched = False  # by _at_exit

    def _frames_for(self, part: Part) -> Frames:
        """InvalidArgument: its tasks are of two partitions."""
        frames = self._partitions[self._placement.of_call(part.queues) if self._placement.text else 0]
        return self._lanes.get(frozenset(part.queues), frames) if self._lanes else frames

    def ask(self, part: Part, waiter: Waiter) -> Any:
        """Enqueues on this thread, and gives the results."""
        if intercept.current is not None:
            part.done(intercept.enqueue(intercept.current, part.data))
        else:
            with self._lock:
                frame = self._frames_for(part).add(part)
            if frame is not None:
                self._send(frame)
        while isinstance(answer := self._wait(part, waiter), Frame):
            self._send(answer)
        if isinstance(answer, Exception):
            raise answer
        return answer

    def send_now(self, part: Part) -> None:
        """Like `add`, but sends on this thread and returns after `part.done` was called."""
        waiter = Waiter()
        done, part.done = part.done, waiter
        try:
            answer = self.ask(part, waiter)
        except Error as error:
            answer = copy.copy(error)  # without the traceback, whose cycle would keep the future from logging it
        done(answer)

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
        if intercept.current is not None:
            part.done(intercept.enqueue(intercept.current, part.data))
            return
        with self._lock:
            try:
                frames = self._frames_for(part)
                if wait_for_room and frames.bytes > self.in_flight_bytes:
                    frames = self._wait_for_room(part)
            except InvalidArgument as error:
                refusal = error
            else:
                if not self._senders[frames].running:  # it may be too late for that when the frame's turn comes
                    self._start_sender(self._senders[frames])
                frame = frames.add(part)
                if frame is not None:
                    self._give_to_sender(frame)
                return
        part.done(refusal)

    def _wait_for_room(self, part: Part) -> Frames:
        self._waiting += 1
        try:
            while (frames := self._frames_for(part)).bytes > self.in_flight_bytes:
                left = part.deadline - monotonic()
                if left <= 0:
                    raise DeadlineExceeded("too many bytes are already in flight to the broker; nothing was sent")
                self._changed.wait(left)
            return frames
        finally:
            self._waiting -= 1

    def flush(self, timeout: float) -> int:
        """Waits until all is answered. Returns how many bytes are not."""
        limit = monotonic() + timeout
        with self._lock:
            self._waiting += 1
            try:
                while self._bytes() > 0 and monotonic() < limit:
                    self._changed.wait(limit - monotonic())
            finally:
                self._waiting -= 1
            return self._bytes()

    def _bytes(self) -> int:
        return sum(frames.bytes for frames in self._senders)

    # Who sends.

    def _hand_on(self, frame: Frame) -> None:
        for part in frame.parts:
            if isinstance(part.done, Waiter):
                return part.done(frame)
        return self._give_to_sender(frame)

    def _give_to_sender(self, frame: Frame) -> None:
        senders = self._senders[frame.owner]
        senders.to_send.append(frame)
        if senders.sleeping > 0:
            senders.work.notify()
        elif senders.running < _SENDERS:
            self._start_sender(senders)

    def _start_sender(self, senders: _Senders) -> None:
        try:
            start_daemon("penstock-sender", lambda: self._run_sender(senders))
            senders.running += 1
        except RuntimeError:  # Python starts no thread during shutdown, and one sender is enough
            if not senders.running:
                raise

    def _run_sender(self, senders: _Senders) -> None:
        while True:
            with self._lock:
                while not senders.to_send:
                    if self._calls.connection.closed or senders.retired:
                        senders.running -= 1
                        return
                    senders.sleeping += 1
                    senders.work.wait()
                    senders.sleeping -= 1
                frame = senders.to_send.popleft()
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
            request_id = os.urandom(16).hex().encode()
            frame.request = b"".join([_REQUEST_ID_HEAD, request_id, *[part.data for part in frame.parts]])
            frame.last = monotonic() + SEND_AGAIN
        deadline = min(frame.deadline, frame.last)
        answer: Any
        try:
            answer = self._calls.ask(
                ENQUEUE_MANY,
                frame.request,
                deadline,
                lambda error: self._gives_up(frame, error),
                lambda error, way: self._check_partitions(frame, error, way),
            )
        except _Mixed:
            with self._lock:
                answers = self._sort(frame.owner.take_back(frame))
                self._go_on(frame.owner)
            self._tell(answers)
            return
        except DeadlineExceeded as error:
            # While one of its callers still waits, the whole frame is sent again.
            is_final = all(part.deadline <= deadline for part in frame.parts)
            not_stored = error._not_sent and is_final and not sent_before
            answer = DeadlineExceeded(f"{error}; {'nothing was stored' if not_stored else 'the outcome is unknown'}")
        except Error as error:
            answer = in_doubt(error) if sent_before and isinstance(error, PermissionDenied) else error
        except BaseException:
            # Ctrl-C, or a bug: the others in it have nothing to do with that.
            with self._lock:
                self._give_to_sender(frame)
            raise
        if isinstance(answer, DeadlineExceeded):
            with self._lock:
                answers = frame.owner.overdue(frame, deadline, answer)
                wanted = deadline < frame.last and frame.deadline != float("inf")
                if wanted:
                    self._give_to_sender(frame)
            self._tell(answers)
            if wanted:
                return
        self._answered(frame, answer)
        if self._placement.text or isinstance(answer, Error) or answer.results[0].task_id < _IDS_OF_OTHERS:
            return
        if not fork.in_uwsgi_master():  # the caller has its response, so no channel may open there
            with contextlib.suppress(ValueError, Cancelled):  # the process is forked, or the client closed
                self._wonder(self._calls.connection.way())

    def _gives_up(self, frame: Frame, error: Error) -> bool:
        """A queue that is full must not keep back the tasks of others."""
        if frame.owner.lane is not None and error.limit == "quota.enqueue_rate":
            return False
        return self._needs_lane(frame, error) or not (len(frame.parts) == 1 or is_of_broker(error))

    def _needs_lane(self, frame: Frame, error: Error) -> bool:
        if frame.owner.lane is not None or not (error.limit or "").startswith("quota."):
            return False
        queues = {frozenset(part.queues) for part in frame.parts}
        return len(queues.union(self._lanes)) <= _MAX_LANES and monotonic() < frame.deadline

    def _move_to_lanes(self, frame: Frame) -> Answers:
        for part in frame.parts:
            if part.done is not nobody and (queues := frozenset(part.queues)) not in self._lanes:
                senders = _Senders(self._lock)
                try:
                    self._start_sender(senders)
                except RuntimeError:  # during shutdown; the lane borrows the partition's threads
                    senders = self._senders[frame.owner]
                lane = self._lanes[queues] = Frames(queues)
                self._senders[lane] = senders
        return self._sort(frame.owner.take_back(frame) + frame.owner.take_waiting())

    def _answered(self, frame: Frame, answer: Any) -> None:
        with self._lock:
            if isinstance(answer, Error) and self._needs_lane(frame, answer):
                answers = self._move_to_lanes(frame)
            elif isinstance(answer, Error):
                answers = frame.owner.refused(frame, answer)
            else:
                answers = frame.owner.answered(frame, answer.results)
            self._go_on(frame.owner)
        self._tell(answers)

    def _go_on(self, frames: Frames) -> None:
        """One of their messages is no longer under way."""
        while (following := frames.next()) is not None:
            self._hand_on(following)
        if frames.lane is not None and frames.bytes == 0:
            del self._lanes[frames.lane]
            senders = self._senders.pop(frames)
            senders.retired = senders not in self._senders.values()
            senders.work.notify_all()
        if self._waiting:
            self._changed.notify_all()

    def _tell(self, answers: Answers) -> None:
        for done, answer in answers:
            done(answer)

    # Partitions.

    def _check_partitions(self, frame: Frame, error: Error, way: Way) -> None:
        """After an attempt has failed. Raises _Mixed."""
        if _may_lack_leader(error, way) and not self._placement.text:
            self._wonder(way)
        elif _is_of_later_queue(error) and not self._is_mixed(frame):
            self._learn(way)
        if self._is_mixed(frame):
            raise _Mixed

    def _is_mixed(self, frame: Frame) -> bool:
        placement = self._placement
        return bool(placement.text) and len({placement.of(name) for part in frame.parts for name in part.queues}) > 1

    def _wonder(self, way: Way) -> None:
        now = monotonic()
        if now >= self._asked.get(way.turn.address, -math.inf) + _ASK_EVERY:
            self._asked[way.turn.address] = now
            self._learn(way)

    def _learn(self, way: Way) -> None:
        """Asks for the partitions. If they are news, all calls that were not sent go to theirs."""
        placement = ask_placement(self._calls.connection, way)
        with self._lock:
            if placement is None or placement.text == self._placement.text:
                return
            # Partition 0 begins anew too: what is under way may be waiting for the leader of another.
            earlier, self._partitions = self._partitions, [Frames() for _ in range(placement.partitions)]
            self._senders.update({frames: _Senders(self._lock) for frames in self._partitions})
            self._placement = placement
            parts: list[Part] = []
            for frames in earlier:
                to_send = self._senders[frames].to_send
                for frame in [frame for frame in to_send if frame.request is None]:
                    to_send.remove(frame)
                    parts += frames.take_back(frame)
                parts += frames.take_waiting()
            answers = self._sort(parts)
            self._changed.notify_all()
        self._tell(answers)

    def _sort(self, parts: list[Part]) -> Answers:
        """Gives each call to its partition. Returns the refusals of those that have two."""
        answers: Answers = []
        for part in parts:
            if part.done is nobody:
                continue
            try:
                frame = self._frames_for(part).add(part)
            except InvalidArgument as error:
                answers.append((part.done, error))
                continue
            if frame is not None:
                self._hand_on(frame)
        return answers

    # The end.

    def stop(self) -> None:
        """Fails what waits to be sent; what is under way is answered when its connection is closed."""
        error = Cancelled("the client was closed; nothing was sent")
        with self._lock:
            answers: Answers = [(part.done, error) for frames in self._senders for part in frames.take_waiting()]
            self._changed.notify_all()
        self._tell(answers)

    def end_senders(self) -> None:
        """Once the connection is closed."""
        with self._lock:
            for senders in self._senders.values():
                senders.work.notify_all()


def _may_lack_leader(error: Error, way: Way) -> bool:
    """A broker of a cluster was reached, and does not lead, or may have failed to pass the call on."""
    if isinstance(error, NotTaken):
        return error.leader is not None
    return isinstance(error, Unavailable) and way.link.in_cluster


def _is_of_later_queue(error: Error) -> bool:
    """As the refusal of a task that is of another partition than the first."""
    field = error.field or ""
    return isinstance(error, InvalidArgument) and field.endswith("].queue") and field != "tasks[0].queue"


def is_of_broker(error: Error) -> bool:
    """The limit is the whole broker's, so that no task would pass."""
    return (error.limit or "").startswith(("limits.", "disk."))
