"""Children that are forked from a template. test_children.py covers what they have in common with spawned ones."""

from __future__ import annotations

import contextlib
import gzip
import os
import signal
import textwrap
import zipfile
from pathlib import Path
from typing import Any

import pytest

from penstock import default_client
from services import Postgres
from worker_support import PATIENCE, Program, death_of, is_running, python, until, worker_command

pytestmark = pytest.mark.usefixtures("penstock_broker")

COMMON = """
import multiprocessing, os, threading, time, penstock
from penstock._processes.preload import application, preloader
worker = penstock.Worker(queues=["q"], processes=True, max_tasks_per_child=1)
in_worker = multiprocessing.parent_process() is None
def await_file(name):
    while not os.path.exists(name): time.sleep(0.01)
worker.handler("parent")(lambda: os.getppid())
@worker.handler("hold")
def hold(crash: bool):
    print("holding", os.getpid())
    await_file("release")
    if crash: os._exit(3)
"""


def start(directory: Path, source: str = "", flag: str = "--preload") -> contextlib.AbstractContextManager[Program]:
    return worker_command(directory, COMMON + textwrap.dedent(source), flag)


def run(type_: str) -> Any:
    return default_client().enqueue("q", type_, max_attempts=1).wait(PATIENCE)


def test_imports_run_once_and_hooks_run_in_each_child(tmp_path: Path) -> None:
    source = """
        importer, started = os.getpid(), []
        worker.on_start(lambda: started.append(os.getpid()))
        worker.handler("t")(lambda: [importer, started == [os.getpid()], len(os.listdir("/proc/self/fd"))])
    """
    with start(tmp_path, source) as worker:
        template, first = run("parent"), run("t")
        assert template != worker.pid
        assert first[:2] == [template, True]

        def descriptors() -> int:
            return sum(len(os.listdir(f"/proc/{pid}/fd")) for pid in (worker.pid, template))

        before = descriptors()
        os.kill(template, signal.SIGTERM)
        tasks = [default_client().enqueue("q", "t", max_attempts=1) for _ in range(30)]
        assert [task.wait(PATIENCE) for task in tasks] == [first] * 30
        until(lambda: descriptors() <= before)
        worker.terminate()
        assert worker.wait() == 0
        assert not is_running(template)


def test_random_numbers_repeat_only_with_a_fixed_seed(tmp_path: Path) -> None:
    source = """
        import random, numpy.random
        random.seed(1)
        fixed = [random, random.Random(2), numpy.random.default_rng(3)]
        unseeded = [random.Random(), random.SystemRandom(), numpy.random, numpy.random.default_rng()]
        worker.handler("t")(lambda: [each.random() for each in fixed + unseeded])
    """
    with start(tmp_path, source) as worker:
        assert [a == b for a, b in zip(run("t"), run("t"), strict=True)] == [True] * 3 + [False] * 4
        assert run("parent") != worker.pid


def test_clients_that_were_used_during_the_import_work(tmp_path: Path) -> None:
    source = """
        client = penstock.Client(spool_dir="spool")
        def enqueue(queue):
            client.enqueue(queue, "t")
            client.enqueue_or_spool(queue, "t")
            client.submit(queue, "t")
        if preloader.template.importing: enqueue("import")
        worker.handler("t")(lambda: enqueue("child"))
    """
    with start(tmp_path, source) as worker:
        for _ in range(3):
            run("t")
        assert run("parent") != worker.pid
        until(lambda: [len(list(default_client().list(queue))) for queue in ("import", "child")] == [3, 9])


def test_files_logs_and_spans_are_neither_shared_nor_lost(tmp_path: Path) -> None:
    source = """
        import gzip, logging.handlers, socket
        from opentelemetry.sdk.trace import TracerProvider, export
        provider = TracerProvider()
        exporter = export.ConsoleSpanExporter(out=open("spans", "a"), formatter=lambda span: span.name)
        provider.add_span_processor(export.BatchSpanProcessor(exporter, schedule_delay_millis=1e6))
        logging.getLogger("app").addHandler(logging.FileHandler("log"))
        logging.getLogger("app").addHandler(daily := logging.handlers.TimedRotatingFileHandler("daily", "D"))
        daily.rolloverAt -= 2 * 86_400  # as in an old template
        data, output, statsd = open("data", "rb", 0), open("output", "a"), socket.socket(type=socket.SOCK_DGRAM)
        data.read(1)
        @worker.handler("t")
        def handler():
            global archive
            archive = gzip.open(f"{os.getpid()}.gz", "wt")
            archive.write("z")
            provider.get_tracer("app").start_span("s").end()
            logging.getLogger("app").warning("line")
            output.write(data.read(1).decode())
    """
    (tmp_path / "data").write_text("abc")
    with start(tmp_path, source) as worker:
        run("t")
        (tmp_path / "log").rename(tmp_path / "rotated")
        run("t")
        assert run("parent") != worker.pid, worker.read_until("skipped-preload")
        worker.terminate()
        assert "Traceback" not in worker.communicate()[0]
    expected = {"output": "bb", "spans": "ss", "log": "line\n", "rotated": "line\n", "daily": "line\n" * 2}
    assert {name: (tmp_path / name).read_text() for name in expected} == expected
    assert [gzip.decompress(path.read_bytes()) for path in tmp_path.glob("*.gz")] == [b"z", b"z"]


def test_destructors_and_c_streams_write_their_data_at_exit(tmp_path: Path) -> None:
    source = """
        import ctypes, pathlib, zipfile
        libc = ctypes.CDLL(None)
        libc.fdopen.restype = ctypes.c_void_p
        class Batch:
            def __init__(self, target): self.target, self.text = target, ""
            def __del__(self): self.text and self.target.write_text(self.text)
        class Archive(zipfile.ZipFile):
            def write_text(self, text): self.writestr("member", text)
        batches = [Batch(pathlib.Path("batch"))]
        worker.on_start(lambda: batches.append(Batch(Archive("archive", "w"))))
        @worker.handler("t")
        def handler():
            for batch in batches: batch.text = "data"
            libc.fputs(b"from C", ctypes.c_void_p(libc.fdopen(1, b"w")))
            return os.getppid()
    """
    with start(tmp_path, source) as worker:
        assert run("t") != worker.pid
        worker.terminate()
        assert "from C" in worker.communicate()[0]
    assert (tmp_path / "batch").read_text() == "data"
    with zipfile.ZipFile(tmp_path / "archive") as archive:
        assert archive.read("member") == b"data"


def test_native_libraries_close_their_files_at_exit(tmp_path: Path) -> None:
    (tmp_path / "store.py").touch()
    source = """
        import sqlite3, store
        @worker.handler("t")
        def handler():
            store.database = sqlite3.connect("db")
            store.database.executescript("PRAGMA journal_mode=WAL; CREATE TABLE t(c)")
            return os.getppid()
    """
    with start(tmp_path, source) as worker:
        assert run("t") != worker.pid
        worker.terminate()
        assert "Traceback" not in worker.communicate()[0]
    assert [path.name for path in tmp_path.glob("db*")] == ["db"]


@pytest.mark.parametrize(("flag", "forks"), [("--preload", False), ("--force-preload", True), (None, False)])
def test_no_child_deletes_the_temporary_files_of_another(tmp_path: Path, flag: str | None, forks: bool) -> None:
    source = """
        import atexit, os, shutil, tempfile, penstock
        atexit.register(shutil.rmtree, directory := tempfile.mkdtemp(dir="."))
        fd, file = tempfile.mkstemp(dir=".")
        os.close(fd)
        atexit.register(os.remove, file)
        worker = penstock.Worker(queues=["q"], processes=True, preload=True, max_tasks_per_child=1)
        @worker.handler("t")
        def handler(): return os.getpid(), os.getppid(), os.path.exists(directory) and os.path.exists(file)
        if __name__ == "__main__": worker.run()
    """
    with worker_command(tmp_path, source, flag) if flag else python(tmp_path, source) as worker:
        child, parent, _ = run("t")
        until(lambda: not is_running(child))
        assert run("t")[2]
        assert (parent != worker.pid) == forks
        worker.terminate()
        assert "Traceback" not in worker.communicate()[0]
    assert not list(tmp_path.glob("tmp*"))


@pytest.mark.full
def test_a_forced_child_leaves_the_processes_of_the_import_running(tmp_path: Path) -> None:
    source = """
        helper = multiprocessing.get_context("fork").Process(target=time.sleep, args=(3600,), daemon=True)
        if preloader.template.importing: helper.start()
        worker.handler("t")(lambda: len(multiprocessing.active_children()))  # which it terminates at its exit
    """
    with start(tmp_path, source, "--force-preload") as worker:
        assert run("parent") != worker.pid
        assert run("t") == 0


@pytest.mark.parametrize("pool", [False, pytest.param(True, marks=pytest.mark.full)])
def test_each_django_child_has_its_own_connection(tmp_path: Path, postgres: Postgres, pool: bool) -> None:
    (tmp_path / "config.py").write_text(
        "import dj_database_url\n"
        "INSTALLED_APPS, PENSTOCK = ['penstock.django'], {'TASK_MODULES': ['app']}\n"
        f"DATABASES = {{'default': dj_database_url.parse({postgres.url!r}, conn_max_age={0 if pool else None})}}\n"
        f"DATABASES['default'].setdefault('OPTIONS', {{}})['pool'] = {pool}\n"
    )
    source = """
        import os, penstock
        from django.db import connection
        tasks = penstock.Handlers("q")
        def session(): return os.getppid(), connection.cursor().execute("SELECT pg_backend_pid()").fetchone()[0]
        session()
        tasks.handler("t")(session)
    """
    flags = ("--settings=config", "--processes", "--preload", "--max-tasks-per-child=1")
    with python(tmp_path, source, "-m", "django", "penstock_worker", *flags) as worker:
        first, second = run("t"), run("t")
        assert first[0] == second[0] != worker.pid
        assert first[1] != second[1]


UNSAFE = """
    import ctypes, socket, sqlite3, tempfile
    application._THREADS_WAIT = 0
    server = socket.create_server(("127.0.0.1", 0))
    connection, pipe = socket.create_connection(server.getsockname()), os.pipe()
    database, scratch = sqlite3.connect("shop.db"), tempfile.TemporaryDirectory(dir=".")
    threading.Thread(target=threading.Event().wait, name="flusher", daemon=True).start()
    libc = ctypes.CDLL(None)
    libc.pthread_create(ctypes.byref(ctypes.c_ulong()), None, libc.sleep, 3600)
    worker.handler("scratch")(lambda: [os.getpid(), scratch.name])
"""


def test_children_are_spawned_if_a_fork_is_unsafe(tmp_path: Path) -> None:
    with start(tmp_path, UNSAFE) as worker:
        assert run("parent") == worker.pid
        warning = worker.read_until("[warning skipped-preload]")
    for hazard in ("to 127.0.0.1:", "a socket", "a pipe", "shop.db", "temporary", "'flusher'", "native thread"):
        assert hazard in warning


@pytest.mark.full
def test_force_forks_anyway(tmp_path: Path) -> None:
    with start(tmp_path, UNSAFE, "--force-preload") as worker:
        assert run("parent") != worker.pid
        child, scratch = run("scratch")
        until(lambda: not is_running(child))
        assert (tmp_path / scratch).exists()
        worker.terminate()
        assert worker.wait() == 0
        assert not (tmp_path / scratch).exists()


def test_tasks_outlive_the_template_and_nothing_outlives_the_worker(tmp_path: Path) -> None:
    def hold(crash: bool) -> tuple[Any, int]:
        task = default_client().enqueue("q", "hold", crash, max_attempts=1)
        return task, int(worker.read_until("holding").split()[-1])

    with start(tmp_path) as worker:
        template = run("parent")
        (completing, _), (crashing, _), (_, orphan) = hold(False), hold(True), hold(False)
        os.kill(orphan, signal.SIGSTOP)
        os.kill(template, signal.SIGKILL)
        until(lambda: not is_running(template))
        replacement = run("parent")
        assert replacement not in (template, worker.pid)
        (tmp_path / "release").touch()
        completing.wait(PATIENCE)
        assert "unknown exit code" in death_of(crashing)[1]
        assert is_running(orphan)
        os.kill(replacement, signal.SIGSTOP)
        worker.kill()
        until(lambda: not is_running(orphan) and not is_running(replacement))


@pytest.mark.full
def test_a_hung_template_is_replaced(tmp_path: Path) -> None:
    with start(tmp_path) as worker:
        os.kill(template := run("parent"), signal.SIGSTOP)
        assert run("parent") == worker.pid
        worker.read_until("did not fork within")
        assert not is_running(template)
        assert run("parent") not in (template, worker.pid)


def test_a_task_can_be_cancelled_while_the_template_imports(tmp_path: Path) -> None:
    with start(tmp_path, "preloader._IMPORT_WAIT = 3600\nif not in_worker: await_file('release')") as worker:
        task = default_client().enqueue("q", "parent", run_timeout=0.01, max_attempts=1)
        worker.read_until(f"attempt cancelled task={task}")
        assert "run timeout" in death_of(task)[1]
        (tmp_path / "release").touch()
        assert run("parent") != worker.pid


@pytest.mark.full
@pytest.mark.parametrize(
    ("source", "problem"),
    [
        ("preloader._IMPORT_WAIT = 0\nif preloader.template.importing: await_file('release')", "still importing"),
        ("if preloader.template.importing: open('release').close()", "exited while importing"),
        ("os.register_at_fork(after_in_child=lambda: os.path.exists('release') or os._exit(7))", "with code 7"),
    ],
)
def test_children_are_spawned_until_a_template_works(tmp_path: Path, source: str, problem: str) -> None:
    with start(tmp_path, f"preloader._RETRY_DELAY = 0\n{source}") as worker:
        assert run("parent") == worker.pid
        assert problem in worker.read_until("[warning skipped-preload]")
        (tmp_path / "release").touch()
        until(lambda: run("parent") != worker.pid)


@pytest.mark.full
def test_the_exit_of_a_fork_of_the_worker_kills_no_child(tmp_path: Path) -> None:
    source = """
        import atexit
        @worker.handler("fork")
        async def fork():
            if (pid := os.fork()) == 0:
                atexit._run_exitfuncs()
                os._exit(0)
            os.waitpid(pid, 0)
    """
    with start(tmp_path, source) as worker:
        task = default_client().enqueue("q", "hold", False, max_attempts=1)
        worker.read_until("holding")
        run("fork")
        (tmp_path / "release").touch()
        task.wait(PATIENCE)


def test_a_script_preloads_and_exits_without_stopping_its_worker(tmp_path: Path) -> None:
    source = """
        import os, penstock
        worker = penstock.Worker(queues=["q"], processes=True, preload=True)
        @worker.task
        def parent(context: penstock.Context) -> int: return context.step.run("parent", os.getppid)
        if __name__ == "__main__":
            worker.start()
            print("template", parent.enqueue().wait())
    """
    with python(tmp_path, source) as worker:
        template = int(worker.read_until("template").split()[1])
        assert worker.wait() == 0
        assert template != worker.pid
        assert not is_running(template)
