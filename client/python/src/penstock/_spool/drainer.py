"""Delivers the files of a spool in order."""

from __future__ import annotations

import atexit
import contextlib
import logging
import os
import threading

from penstock._clock import monotonic
from penstock._producer.enqueue import ENQUEUE_MANY
from penstock._proto import task_service_pb2 as pb
from penstock._rpc import fork, intercept
from penstock._rpc.calls import Calls
from penstock._rpc.connection import Connection
from penstock._rpc.gevent import start_daemon
from penstock._rpc.protocol import OutdatedBroker
from penstock._spool.batch import Batch
from penstock._spool.directory import Directory
from penstock._spool.handover import Handover
from penstock._spool.lock import DrainLock
from penstock._warnings import warn
from penstock.errors import Cancelled, DataLoss, DeadlineExceeded, Error, ResourceExhausted, Unavailable

_log = logging.getLogger("penstock.spool")

_PASS_INTERVAL = 1.0
_FLUSH_INTERVAL = 0.05
_CALL_TIMEOUT = 10.0
_STOP_GRACE = 1.0
_BATCH_FILES_MAX = 1000
_BATCH_GROWTH = 8
_REJECTIONS = ("INVALID_ARGUMENT", "FAILED_PRECONDITION", "NOT_FOUND", "ALREADY_EXISTS")


class Drainer:
    """Belongs to one process."""

    def __init__(self, directory: Directory, connection: Connection, final_flush: float) -> None:
        self._final_flush = final_flush
        self._directory = directory
        self._calls = Calls(connection, fail_fast=True)  # the next pass is the retry
        self._lock = DrainLock(directory.path)
        self._in_pass = threading.Lock()
        self._started = threading.Lock()  # never released
        self._stopped = threading.Event()
        self._pid = os.getpid()
        self.deferred = False

    def start(self) -> None:
        """Idempotent. uWSGI's master leaves the delivery to its workers."""
        self.deferred = fork.in_uwsgi_master()
        if self.deferred or not self._started.acquire(blocking=False):
            return
        try:
            atexit.register(self._stop, _STOP_GRACE)
            start_daemon("penstock-spool", self._run)
        except RuntimeError as error:  # Python starts no thread during shutdown
            _log.warning("this process does not deliver the spool %s: %s", self._directory.path, error)

    def close(self, *, wait: bool) -> None:
        """With `wait`, it first delivers for a short time. The next client sends the remaining files."""
        atexit.unregister(self._stop)
        self._stop(_STOP_GRACE if wait else 0)

    def _stop(self, grace: float) -> None:
        if self._pid != os.getpid():  # a forked child inherits exit handlers
            return
        if grace and not self._stopped.is_set() and intercept.current is None:
            # The warning below reports a failure. A call at exit may fail to start a thread.
            with contextlib.suppress(Error, RuntimeError):
                self.flush(monotonic() + self._final_flush)
        self._stopped.set()
        if self._in_pass.acquire(timeout=grace):
            self._in_pass.release()
        self._lock.release()
        if self._directory.own_pending():
            warn(
                "unflushed-spool",
                str(self._directory.path),
                f"spooled tasks stay in {self._directory.path} until another client or `penstock spool flush` delivers "
                "them; flush before closing if the disk does not outlive the process",
                _log,
            )

    def _run(self) -> None:
        last_code = None
        while self._pid == os.getpid():  # a greenlet survives a fork
            try:
                if intercept.current is None:
                    self._pass(float("inf"))
                last_code = None
            except Error as error:
                if error.code != last_code and not self._stopped.is_set():
                    _log.warning("cannot deliver the spool %s yet: %s: %s", self._directory.path, error.code, error)
                last_code = error.code
            except Exception:
                _log.exception("cannot deliver the spool %s", self._directory.path)
            if self._stopped.wait(_PASS_INTERVAL):
                return

    def flush(self, deadline: float) -> None:
        reason = "a delivery is in progress"
        while True:
            pause = _FLUSH_INTERVAL
            try:
                if self._pass(deadline):
                    return
            except (Unavailable, DeadlineExceeded, ResourceExhausted) as error:
                reason, pause = error.message, max(pause, error.retry_after or 0)
            if self._stopped.wait(min(pause, deadline - monotonic())):
                raise Cancelled("the client was closed")
            if monotonic() >= deadline:
                raise DeadlineExceeded(f"the spool {self._directory.path} still has pending tasks: {reason}")

    def _pass(self, deadline: float) -> bool:
        """Returns whether the spool is now empty."""
        if not self._in_pass.acquire(blocking=False):
            return False
        try:
            self._directory.remove_abandoned()
            return not self._directory.has_pending() or self._deliver_all(deadline)
        except OSError as error:
            raise self._directory.translate(error) from None
        finally:
            self._in_pass.release()

    def _deliver_all(self, deadline: float) -> bool:
        if self._stopped.is_set() or not self._lock.acquire():
            return False
        handover = Handover(self._directory.path)
        limit, refilled = 1, False
        try:
            while self._directory.has_pending():
                names, done = self._directory.deliverable(), 0
                while done < len(names):
                    if self._stopped.is_set() or monotonic() >= deadline:
                        return False
                    self._lock.refresh()
                    count = self._deliver(names[done : done + limit], min(deadline, monotonic() + _CALL_TIMEOUT))
                    done += count
                    limit = max(1, min(count * _BATCH_GROWTH, _BATCH_FILES_MAX))
                if refilled and len(names) <= _BATCH_FILES_MAX:
                    handover.hold_producers()
                refilled = True
            return True
        finally:
            self._lock.release()
            handover.end()

    def _deliver(self, names: list[str], deadline: float) -> int:
        """Returns how many of the files are no longer pending. After 0, the first must be sent alone."""
        try:
            batch = Batch(self._directory, names)
        except FileNotFoundError:  # another process has delivered it
            return 1
        except DataLoss as corruption:
            self._directory.set_aside(names[0], corruption)
            return 1
        spool = pb.SpoolContext(
            endpoint=self._calls.connection.endpoint, installation=self._directory.installation.read()
        )
        request = batch.request + pb.EnqueueManyRequest(spool=spool).SerializeToString()
        # An invalid connection setting also raises InvalidArgument, but says nothing about the file.
        from_broker: list[Error] = []
        try:
            response = self._calls.ask(
                ENQUEUE_MANY, request, deadline, on_failure=lambda failure, _: from_broker.append(failure)
            )
        except OutdatedBroker:  # the files wait for its upgrade
            raise
        except Error as error:
            if len(batch) > 1 and not isinstance(error, Unavailable | DeadlineExceeded):
                return 0  # the cause may be a later file, or the size of the call
            if error not in from_broker or not _is_permanent(error):
                raise
            self._directory.set_aside(names[0], error)
            return 1
        self._directory.note_installation(response.installation)
        count = batch.accepted(len(response.results))
        self._directory.remove(names[:count])
        return count


def _is_permanent(error: Error) -> bool:
    return error.code in _REJECTIONS or (isinstance(error, ResourceExhausted) and error.retry_after is None)
