"""A worker: takes tasks from a broker and runs their handlers."""

from __future__ import annotations

import asyncio
import contextlib
import logging
import os
import signal
import socket
import sys
import threading
from collections.abc import Iterable, Mapping
from typing import Any

from penstock import _tracing
from penstock._client import Client
from penstock._connection import Connection, Endpoint, Tls, default_endpoint
from penstock._executor import Executor
from penstock._handlers import Handler
from penstock._options import check_name
from penstock._processes import Processes, reference
from penstock._registry import Handlers
from penstock._session import Session, SessionOptions
from penstock._times import Seconds, to_seconds
from penstock._token import FilePath, Token
from penstock._worker_core import CoreOptions, WorkerCore
from penstock.errors import Error, InvalidArgument

_log = logging.getLogger("penstock.worker")
_TASKS_MAX = 1_000


class Worker(Handlers):
    """Runs tasks and handlers: its own, and those of the `Handlers` that it includes.

    `queues`: what it takes tasks from; by default the queues of its handlers. `concurrency`: how many tasks run at once.
    `prefetch`: how many it takes beyond those; by default as many as slots, and more while tasks are short. `labels`: what
    the worker has, for tasks that ask for it. `lease`: how long the broker waits for a worker that is silent on an open
    connection; code that keeps Python's interpreter to itself for longer than two thirds of it loses its task, unless it
    runs in a process. `drain_grace`: how long running handlers may take to end when the worker stops.
    `endpoint`, `token`, `token_file`: as of a `Client`. `client`: what enqueues the worker's own tasks; by default one with its
    `endpoint`, `tls` and token.
    """

    def __init__(
        self,
        *include: Handlers,
        queues: Iterable[str] = (),
        concurrency: int = 8,
        prefetch: int | None = None,
        endpoint: Endpoint | None = None,
        tls: Tls | None = None,
        token: str | None = None,
        token_file: FilePath | None = None,
        name: str = "",
        labels: Mapping[str, str] | None = None,
        lease: Seconds = 300.0,
        drain_grace: Seconds = 25.0,
        client: Client | None = None,
    ) -> None:
        if isinstance(queues, str):
            raise InvalidArgument(f"queues: must be a list of names: [{queues!r}]", field="queues")
        self.queues = list(queues)
        # Without these options the environment counts, as it is when the worker starts.
        self._token = None if token is None and token_file is None else Token(token, token_file)
        if client is None and (endpoint or tls or self._token):
            client = Client(endpoint, tls=tls, token=token, token_file=token_file)
        super().__init__(self.queues[0] if len(self.queues) == 1 else None, client=client)
        self._session: Session | None = None
        for each in include:
            self.include(each)
        self._concurrency = concurrency
        self._prefetch = prefetch
        self._endpoint = endpoint
        self._tls = tls
        self._name = name
        self._labels = dict(labels or {})
        self._lease = to_seconds(lease, "lease")
        self._drain_grace = to_seconds(drain_grace, "drain_grace")
        self._processes: Processes | None = None
        self._loop: asyncio.AbstractEventLoop | None = None
        self._loop_thread: threading.Thread | None = None

    def _put(self, handler: Handler) -> None:
        if self._session is not None:
            raise RuntimeError(f"{handler.type}: handlers are registered before the worker starts")
        super()._put(handler)

    # Running.

    def run(self) -> None:
        """Runs until SIGTERM or Ctrl-C, and then finishes what it has begun. A second signal ends it at once.

        Raises an error if the broker refuses the worker. While the broker is away, it waits for it.
        """
        stop = threading.Event()
        old = {}

        def on_signal(number: int, frame: Any) -> None:
            if stop.is_set():
                os._exit(128 + number)
            stop.set()
            # Not by print, which may be what the signal has interrupted.
            os.write(2, b"penstock: finishing what runs; a second signal ends it at once\n")

        if threading.current_thread() is threading.main_thread():
            old = {number: signal.signal(number, on_signal) for number in (signal.SIGTERM, signal.SIGINT)}
        try:
            self.start()

            def wait() -> None:
                # What it raises, the call below raises again.
                with contextlib.suppress(Error):
                    self.wait()
                stop.set()

            threading.Thread(target=wait, name="penstock-wait", daemon=True).start()
            stop.wait()
            session = self._session
            self.stop()
            if session is not None and session.refused is not None:
                raise session.refused
        finally:
            for number, handler in old.items():
                signal.signal(number, handler)

    def wait(self) -> bool:
        """Waits until a worker that was started ends. True: an operator has drained it; then stop it.

        Raises an error if the broker refuses the worker.
        """
        session = self._session
        return session.wait() if session is not None else False

    def start(self, *, loop: asyncio.AbstractEventLoop | None = None) -> None:
        """Runs in the background until `stop`. `loop`: where coroutine functions run; by default on one of its own."""
        if self._session is not None:
            raise RuntimeError("the worker runs already")
        for included in self._included:  # their modules may have been imported since
            self._take_over(included, {self})
        core_options, session_options = self._options()
        processes = {each.type: each for each in self._handlers.values() if each.where == "process"}
        connection = Connection(
            default_endpoint() if self._endpoint is None else self._endpoint, self._tls, self._token or Token()
        )
        core = WorkerCore(core_options)
        session = Session(connection, session_options, core)
        # Its span is around all else.
        middleware = [_tracing.of_run, *self._middleware] if _tracing.enabled else list(self._middleware)
        self._processes = Processes(session, {type_: reference(each, middleware) for type_, each in processes.items()})
        executor = Executor(
            core, session.lock, dict(self._handlers), middleware, self._concurrency, session, session.told,
            self._processes.run,
        )  # fmt: skip
        if loop is None and any(each.where == "loop" for each in self._handlers.values()):
            loop = self._start_loop()
        executor.loop = loop
        self._session = session
        session.start(executor)

    def _start_loop(self) -> asyncio.AbstractEventLoop:
        loop = self._loop = asyncio.new_event_loop()
        self._loop_thread = threading.Thread(target=loop.run_forever, name="penstock-loop", daemon=True)
        self._loop_thread.start()
        return loop

    def drain(self) -> None:
        """Takes no more tasks, and finishes those that run."""
        if self._session is not None:
            self._session.drain()

    def stop(self) -> None:
        """Finishes what runs, for at most `drain_grace`; then handlers are cancelled and their tasks go to others."""
        session, self._session = self._session, None
        if session is None:
            return
        session.stop(self._drain_grace)
        if self._processes is not None:
            self._processes.stop()
        if self._loop is not None and self._loop_thread is not None:
            self._loop.call_soon_threadsafe(self._loop.stop)
            self._loop_thread.join(2)
            if not self._loop_thread.is_alive():
                self._loop.close()
            self._loop = self._loop_thread = None

    def __enter__(self) -> Worker:
        self.start()
        return self

    def __exit__(self, *error: object) -> None:
        self.stop()

    async def serve(self) -> None:
        """Runs on the running event loop until it is cancelled, or drained by an operator."""
        loop = asyncio.get_running_loop()
        self.start(loop=loop)
        session = self._session
        assert session is not None
        ended = loop.create_future()

        def end() -> None:
            if not ended.done():
                ended.set_result(None)

        def wait() -> None:
            with contextlib.suppress(Error):
                session.wait()
            loop.call_soon_threadsafe(end)

        threading.Thread(target=wait, name="penstock-wait", daemon=True).start()
        try:
            await ended
        finally:
            await asyncio.shield(asyncio.to_thread(self.stop))
        if session.refused is not None:
            raise session.refused

    def _options(self) -> tuple[CoreOptions, SessionOptions]:
        if not self._handlers:
            raise InvalidArgument("the worker has no handlers: decorate functions with task or handler", field="types")
        queues = self.queues or sorted(self._named_queues)
        if not queues:
            raise InvalidArgument("queues: the worker has none: Worker(queues=[...])", field="queues")
        for queue in queues:
            check_name(queue, "queues")
        if not 1 <= self._concurrency <= _TASKS_MAX:
            raise InvalidArgument(
                f"concurrency: must be 1 to {_TASKS_MAX:,}, is {self._concurrency}", field="concurrency"
            )
        if self._prefetch is not None and not 0 <= self._prefetch <= _TASKS_MAX:
            raise InvalidArgument(f"prefetch: must be 0 to {_TASKS_MAX:,}, is {self._prefetch}", field="prefetch")
        handlers = list(self._handlers.values())
        batches = [each for each in handlers if each.is_batch]
        room = _TASKS_MAX - self._concurrency
        prefetch = self._prefetch
        if prefetch is None:
            prefetch = min(
                max([self._concurrency, *[each.batch_size for each in batches]]), room, 64 if not batches else room
            )
        limits = {each.type: each.max_concurrency for each in handlers if each.max_concurrency}
        core = CoreOptions(
            concurrency=self._concurrency,
            prefetch=prefetch,
            prefetch_most=prefetch if self._prefetch is not None else room,
            lease=self._lease,
            type_limits=limits,
            batch_waits={each.type: each.batch_wait for each in batches},
            # The process is gone when its attempt counts as failed.
            end_graces={each.type: each.kill_grace + 1 for each in handlers if each.where == "process"},
        )
        program = os.path.basename(sys.argv[0]) or "python"
        session = SessionOptions(
            name=self._name or f"{program}@{socket.gethostname()}",
            queues=queues,
            types={each.type: each.max_concurrency for each in handlers},
            concurrency=self._concurrency,
            lease=self._lease,
            labels=self._labels,
        )
        return core, session
