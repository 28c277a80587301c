"""A worker: takes tasks from a broker and runs their handlers."""

from __future__ import annotations

import asyncio
import logging
import os
import threading
from collections.abc import Callable, Collection, Iterable, Mapping
from contextlib import ExitStack, closing, suppress
from typing import Literal

from penstock._current import enable_loggers, running
from penstock._handlers.binding import BoundHandler
from penstock._handlers.periodic import Periodic
from penstock._handlers.references import importing_module
from penstock._handlers.registry import Handlers
from penstock._health import Health
from penstock._hooks import FailureHooks, Hooks
from penstock._names import suggest_names
from penstock._producer.client import Client
from penstock._proto._built import __version__
from penstock._rpc import intercept
from penstock._rpc.connection import Connection, Endpoint, default_endpoint
from penstock._rpc.loop import waiter
from penstock._rpc.route import read_addresses
from penstock._rpc.token import FilePath, Token, TokenOption
from penstock._times import Seconds, to_seconds
from penstock._tls import TlsOption, check_plaintext, read_switch
from penstock._worker import django_connections
from penstock._worker import signals as _signals
from penstock._worker.event_loop import EventLoop
from penstock._worker.executor import Executor
from penstock._worker.metrics import Snapshot
from penstock._worker.session import Session, SessionOptions
from penstock._worker.worker_core import WorkerCore
from penstock._worker.worker_settings import Settings
from penstock.errors import Error, InvalidArgument
lazy from penstock._processes.child_setup import ChildSetup
lazy from penstock._processes.processes import Processes, Recycling
lazy from penstock._worker.probe import Probe

_log = logging.getLogger("penstock.worker")
# How long a stopping worker waits for hooks that may be blocked, and for its periodic tasks to be stored.
_HOOKS_WAIT = 5.0
_UPSERT_WAIT = 1.0


@suggest_names
class Worker(Handlers):
    """Runs tasks and handlers: its own, and those of the `Handlers` that it includes.

    `queues`: what it takes tasks from; by default the queues of its handlers. `concurrency`: how many tasks run at once.
    `prefetch`: how many it takes beyond those; by default as many as slots, and more while tasks are short. `labels`: what
    the worker has, for tasks that ask for it. `lease`: how long the broker waits for a worker that is silent on an open
    connection; code that keeps Python's interpreter to itself for longer than two thirds of it loses its task, unless it
    runs in a process. `drain_grace`: how long running handlers may take to end when the worker stops.
    `endpoint`, `token`, `token_file`: as of a `Client`. `client`: what enqueues the worker's own tasks; by default one with its
    `endpoint`, `tls` and token.

    `max_stuck`: how many slots of stuck handlers are replaced before the worker ends with `WorkerStuck`; by default the
    concurrency. `processes`: runs all handlers in child processes, except coroutines and batches. `max_tasks_per_child`,
    `max_memory_per_child` (bytes): when a child is replaced. `preload`: forks children from a process that has imported
    the application, unless that is unsafe; "force" always forks. `health_address`: HOST:PORT for /healthz, /readyz and
    /metrics.

    `release`: pins the durable handlers that this worker starts; by default PENSTOCK_RELEASE. `retiring`: takes only the
    tasks that are pinned to it; by default PENSTOCK_RETIRING.
    """

    def __init__(
        self,
        *include: Handlers,
        queues: Iterable[str] = (),
        concurrency: int = 8,
        prefetch: int | None = None,
        endpoint: Endpoint | None = None,
        tls: TlsOption = None,
        token: TokenOption = None,
        token_file: FilePath | None = None,
        name: str = "",
        labels: Mapping[str, str] | None = None,
        lease: Seconds = 300.0,
        drain_grace: Seconds = 25.0,
        client: Client | None = None,
        max_stuck: int | None = None,
        processes: bool = False,
        max_tasks_per_child: int | None = None,
        max_memory_per_child: int | None = None,
        preload: bool | Literal["force"] = False,
        health_address: str | None = None,
        release: str | None = None,
        retiring: bool | None = None,
    ) -> None:
        if isinstance(queues, str):
            raise InvalidArgument(f"queues: must be a list of names: [{queues!r}]", field="queues")
        if not isinstance(processes, bool):
            raise InvalidArgument("processes: must be True or False; concurrency sets their number", field="processes")
        self.queues = list(queues)
        # Without these options the environment counts, as it is when the worker starts.
        self._token = None if token is None and token_file is None else Token(token, token_file)
        if self._token is not None and self._token.function is not None:
            token = self._token.function  # the worker's clients share its cached token
        if client is None and (endpoint or tls is not None or self._token):
            client = Client(endpoint, tls=tls, token=token, token_file=token_file)
        elif endpoint or self._token:
            check_plaintext(read_addresses(endpoint or default_endpoint()), tls, self._token or Token())
        super().__init__(self.queues[0] if len(self.queues) == 1 else None, client=client)
        self._session: Session | None = None  # the latest one, also after it has stopped
        self._shutdown: ExitStack | None = None  # set while the worker runs
        self._stop_requested = self._drain_requested = False
        self._was_started = False
        self._start_error: Exception | None = None
        self._stopped = threading.Event()  # of the latest start
        self._pid = 0  # of that start; a forked child leaves the session to its parent
        self._stopped.set()
        for each in include:
            self.include(each)
        self._endpoint = endpoint
        self._tls = tls
        self._new_client: Callable[[], Client] = lambda: Client(
            endpoint or default_endpoint(), tls=tls, token=token, token_file=token_file
        )
        self._settings = Settings(
            concurrency=concurrency,
            prefetch=prefetch,
            name=name,
            labels=dict(labels or {}),
            lease=to_seconds(lease, "lease"),
            drain_grace=to_seconds(drain_grace, "drain_grace"),
            max_stuck=max_stuck,
            processes=processes,
            max_tasks_per_child=max_tasks_per_child,
            max_memory_per_child=max_memory_per_child,
            preload=preload,
            health_address=health_address,
            release=os.environ.get("PENSTOCK_RELEASE", "").strip() if release is None else release,
            retiring=bool(read_switch("PENSTOCK_RETIRING")) if retiring is None else retiring,
            modules=[module] if (module := importing_module()) else [],
        )

    def _check_open(self, what: str) -> None:
        if self._shutdown is not None:
            raise RuntimeError(f"{what}: register it before the worker starts")

    # Running.

    def run(self) -> None:
        """Runs until SIGTERM or Ctrl-C, then shuts down gracefully. It waits for a broker that is down.

        A second signal cancels the handlers without waiting for them, and raises `SystemExit`.
        Raises an error if the broker rejects the worker before its first session, or `WorkerStuck`.
        """
        signals: list[int] = []  # not an Event, whose lock the interrupted code may hold

        def on_signal(number: int) -> None:
            signals.append(number)
            if len(signals) > 1:
                if self._settings.owns_process:
                    os._exit(128 + number)
                if self._session is None or not self._session.interrupt():
                    raise SystemExit(128 + number)  # interrupts a start or stop hook
                return
            # Not by print, which may be what the signal has interrupted.
            with suppress(OSError):  # Ctrl-C may have ended the reader of a pipe
                os.write(2, b"penstock: waiting for running tasks; send a second signal to stop immediately\n")

        def wait(session: Session) -> None:
            while not signals and not session.has_ended():
                pass

        with _signals.handled(_signals.STOP, on_signal), self:
            session = self._session
            if session is None:  # it was stopped before its start
                return
            django_connections.around(wait, session)  # the start and stop hooks use this thread's connections
        if len(signals) > 1:
            raise SystemExit(128 + signals[1])
        if session.error is not None:
            raise session.error

    def wait(self) -> bool:
        """Waits until a worker that was started ends. True: an operator has drained it; then stop it.

        Raises the error of a failed start, the broker's rejection of the worker, or `WorkerStuck`.
        """
        if self._start_error is not None:
            raise self._start_error
        session = self._session
        return session.wait() if session is not None else False

    def start(self, *, loop: asyncio.AbstractEventLoop | None = None) -> None:
        """Runs in the background until `stop`. `loop`: where coroutine functions run; by default on one of its own."""
        if self._shutdown is not None:
            raise RuntimeError("the worker is already running")
        if intercept.current is not None:
            raise RuntimeError(
                "a Worker cannot start while a TestQueue is active; call run_until_idle(), or use TestBroker"
            )
        is_first, self._was_started = not self._was_started, True
        self._start_error, self._drain_requested = None, False
        if not is_first:
            self._stop_requested = False
        elif self._stop_requested:
            return
        try:
            self._start(loop)
        except Exception as error:
            self._start_error = error
            raise

    def _start(self, loop: asyncio.AbstractEventLoop | None) -> None:
        settings, handlers, hooks = self._settings, self._resolve(), self._all_hooks()
        if settings.owns_process:  # a start hook, or the imports of a child process, may configure logging again
            hooks.start.append(enable_loggers)
        for each in handlers.values():
            if settings.processes and each.where == "thread" and not each.is_batch:
                each.where = "process"
        core_options = settings.core_options(handlers.values())
        periodic = Periodic(handlers.values())
        queues = self.queues or self._all_queues()
        event_queues = sorted({queue for node in self._tree() for queue in node._event_queues}.difference(queues))
        options = settings.session_options(handlers.values(), [*queues, *event_queues], periodic.names)
        core = WorkerCore(core_options)
        endpoint = default_endpoint() if self._endpoint is None else self._endpoint
        # What is set up here is shut down in reverse order, also if a later step fails.
        with ExitStack() as stack:
            self._stopped, self._pid = threading.Event(), os.getpid()
            stack.callback(self._stopped.set)
            connection = stack.enter_context(closing(Connection(endpoint, self._tls, self._token or Token())))
            processes = self._open_processes(stack, handlers.values(), hooks, core)
            self._open_probe(stack)
            event_loop = stack.enter_context(closing(EventLoop(loop)))
            _log_banner(options, endpoint, handlers.values())
            self._warn_of_unused()
            hooks.run_start(event_loop)
            stack.callback(self._run_stop_hooks, hooks, event_loop)
            failure_hooks = None
            if core_options.collect_failures:
                failure_hooks = FailureHooks({type_: each.hooks for type_, each in handlers.items()}, event_loop)
                stack.callback(failure_hooks.close, _HOOKS_WAIT)
            if processes is not None:
                stack.callback(processes.close)  # before the hooks, since their tasks have gone to other workers
            session = self._session = Session(connection, options, core)
            executor = Executor(core, session.lock, handlers, session, event_loop, processes, settings.task_log_level)
            session.attach(executor, failure_hooks)
            if self._stop_requested or self._drain_requested:
                session.drain()
            # The broker recognizes a renamed schedule at the hello only if the new one exists.
            session.start(after=self._upsert(stack, periodic, session) if periodic else None)
            stack.callback(session.stop)
            self._shutdown = stack.pop_all()
        # A hook, a handler or another thread may have asked before there was anything to stop.
        if self._stop_requested:
            self._shut_down(wait=False)
        elif self._drain_requested:
            self.drain()

    def _open_processes(
        self, stack: ExitStack, handlers: Collection[BoundHandler], hooks: Hooks, core: WorkerCore
    ) -> Processes | None:
        if not (isolated := [each for each in handlers if each.where == "process"]):
            return None
        recycling = Recycling(self._settings.max_tasks_per_child, self._settings.max_memory_per_child)
        setup = ChildSetup(self._settings.modules, hooks)
        return stack.enter_context(closing(Processes(isolated, setup, recycling, core.limits, self._settings.preload)))

    def _open_probe(self, stack: ExitStack) -> None:
        if self._settings.health_address is not None:
            stack.enter_context(closing(Probe(self._settings.health_address, self.health, self.metrics)))

    def _upsert(self, stack: ExitStack, periodic: Periodic, session: Session) -> threading.Thread:
        def upsert() -> None:
            try:
                periodic.upsert(client)
            except Error as error:
                session.fail(error)

        client = self._new_client()
        stack.callback(client.close, wait=False)
        thread = threading.Thread(target=upsert, name="penstock-periodic", daemon=True)
        thread.start()
        stack.callback(thread.join, _UPSERT_WAIT)
        return thread

    def _run_stop_hooks(self, hooks: Hooks, loop: EventLoop) -> None:
        health = self.health()
        if not health.running and not health.stuck:
            hooks.run_stop(loop)
            return
        # A handler that still runs may hold the loop, or a lock that a hook needs.
        thread = threading.Thread(target=hooks.run_stop, args=(loop,), name="penstock-hooks", daemon=True)
        thread.start()
        thread.join(_HOOKS_WAIT)
        if thread.is_alive():
            _log.warning("stopping before the on_stop hooks have finished; a handler may be blocking them")

    def health(self) -> Health:
        """Returns the state of the connection and the numbers of running and stuck handlers."""
        return Health(live=not self._stopped.is_set()) if self._session is None else self._session.health()

    def metrics(self) -> str:
        """Returns the worker's metrics in the Prometheus text format."""
        return (Snapshot(self._settings.concurrency) if self._session is None else self._session.metrics()).text()

    def drain(self) -> None:
        """Takes no more tasks, and finishes those that run."""
        self._drain_requested = True
        if self._session is not None and self._shutdown is not None and self._pid == os.getpid():
            self._session.drain()

    def stop(self) -> None:
        """Finishes what runs, for at most `drain_grace`; then handlers are cancelled and their tasks go to others.

        In one of the worker's handlers or failure hooks, it returns at once, because the shutdown waits for them.
        While the worker is starting, it also returns at once, and the shutdown follows the start.
        Before the first start, it makes that start return without taking a task.
        """
        self._stop_requested = True
        if self._pid != os.getpid():
            return
        caller = running.get()
        in_handler = caller and (caller[0] if isinstance(caller, list) else caller)._reporter is self._session
        self._shut_down(wait=not in_handler)

    def _shut_down(self, *, wait: bool) -> None:
        shutdown, self._shutdown = self._shutdown, None
        if shutdown is None:
            return
        if wait:
            shutdown.close()
        else:
            threading.Thread(target=shutdown.close, name="penstock-stop", daemon=False).start()

    def __enter__(self) -> Worker:
        self.start()
        return self

    def __exit__(self, *error: object) -> None:
        self.stop()
        self._stopped.wait()  # another thread may have begun the shutdown

    async def serve(self) -> None:
        """Runs on the running event loop until it is cancelled, or drained by an operator."""
        loop = asyncio.get_running_loop()
        if self._all_hooks().start:  # they block, and may need the loop
            starting = _on_thread(lambda: self.start(loop=loop))
        else:
            self.start(loop=loop)
            starting = loop.create_future()
            starting.set_result(None)
        try:
            await asyncio.shield(starting)
            await _on_thread(self.wait)
        finally:
            await starting
            await asyncio.shield(_on_thread(self.__exit__, daemon=False))


def _on_thread(function: Callable[[], object], *, daemon: bool = True) -> asyncio.Future[object]:
    """Avoids the loop's thread pool, which stuck handlers may have filled."""
    future, resolve = waiter()

    def call() -> None:
        try:
            resolve(function())
        except Exception as error:
            resolve(error)
        except BaseException as error:
            resolve(RuntimeError(f"a hook raised {error!r}"))

    threading.Thread(target=call, name="penstock-serve", daemon=daemon).start()
    return future


def _log_banner(options: SessionOptions, endpoint: Endpoint, handlers: Collection[BoundHandler]) -> None:
    _log.info(
        "starting name=%s version=%s pid=%d broker=%s queues=%s concurrency=%d",
        options.name,
        __version__,
        os.getpid(),
        endpoint if isinstance(endpoint, str) else ",".join(endpoint),
        ",".join(options.queues),
        options.concurrency,
    )
    for where in sorted({each.where for each in handlers}):
        types = sorted(each.type for each in handlers if each.where == where)
        _log.info("handlers mode=%s types=%s", where, ",".join(types))
