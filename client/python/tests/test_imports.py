"""A program loads only the parts of the library that it uses."""

from __future__ import annotations

import ast
import graphlib
import subprocess
import sys
import textwrap
from importlib import metadata
from pathlib import Path

import pytest

import penstock
from penstock.testing import TestBroker

UNUSED_BY_WORKERS = {
    "decimal",
    "difflib",
    "http.server",
    "importlib.metadata",
    "importlib.resources",
    "multiprocessing",
    "zoneinfo",
    "google.protobuf.json_format",
    "penstock._admin_models",
    "penstock._files.upload",
    "penstock._models",
    "penstock._producer.async_client",
    "penstock._spool",
    "penstock._transactional",
    "penstock._workflows.runtime",
}
UNUSED_BY_PRODUCERS = UNUSED_BY_WORKERS | {"penstock._files", "penstock._worker.worker_core"}


def run(source: str) -> str:
    """Returns the program's output. It does not find OpenTelemetry, which has heavy imports of its own."""
    program = "import sys; sys.modules['opentelemetry'] = None\n" + textwrap.dedent(source)
    ended = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, timeout=120)
    assert (ended.returncode, ended.stderr) == (0, "")
    return ended.stdout


def modules_after(source: str) -> set[str]:
    return set(run(textwrap.dedent(source) + "\nprint(*sys.modules)").split())


def test_the_package_alone_loads_nothing() -> None:
    modules = modules_after("import penstock; assert set(penstock.__all__) <= set(dir(penstock))")
    loaded = {name for name in modules if name.startswith(("penstock", "grpc", "google.protobuf"))}
    assert loaded == {"penstock", "penstock._preload"}


def test_a_producer_loads_no_other_feature(penstock_broker: TestBroker) -> None:
    modules = modules_after("""
        import penstock
        tasks = penstock.Handlers("q")
        @tasks.task(max_attempts=3)
        def add(a: int, b: float, note: str | None = None) -> list[float]: ...
        add.enqueue(1, 2.5)
        with penstock.Client() as client:
            client.enqueue("q", "t", {"a": [1]}, delay=1, headers={"b": "c"})
    """)
    assert "penstock._producer.enqueue" in modules
    assert modules & UNUSED_BY_PRODUCERS == set()


def test_a_started_worker_loads_nothing_more_for_plain_tasks(penstock_broker: TestBroker) -> None:
    """Its files may have been replaced by a deployment since, or its descriptors used up."""
    modules = modules_after("""
        import penstock
        worker = penstock.Worker(queues=["q"])
        @worker.task(max_attempts=2, initial_backoff=0.001)
        def double(context: penstock.Context, n: int) -> int:
            context.progress(50)
            context.log("half")
            context.save_checkpoint(n)
            if context.attempt == 1:
                raise penstock.Retry("again")
            return 2 * n
        import logging; logging.disable()
        with worker:
            loaded = set(sys.modules)
            assert double.enqueue(2).wait() == 4
        assert {name for name in sys.modules.keys() - loaded if name.startswith("penstock")} == set()
    """)
    assert modules & UNUSED_BY_WORKERS == set()


def test_eager_imports_have_no_cycle() -> None:
    """Any module can be loaded first, and a cycle fails only if it is entered at a certain one."""
    root = Path(penstock.__file__).parent
    graph: dict[str, set[str]] = {}
    for file in [*root.glob("*.py"), *root.glob("_*/**/*.py")]:
        imports = [node for node in ast.parse(file.read_bytes()).body if isinstance(node, ast.ImportFrom)]
        graph[".".join(file.relative_to(root.parent).with_suffix("").parts)] = {
            name
            for node in imports
            if not node.is_lazy
            for alias in node.names
            for name in (f"{node.module}", f"{node.module}.{alias.name}")
        }
    assert "penstock._producer.core" in graph["penstock._producer.client"]
    graphlib.TopologicalSorter(graph).prepare()


def test_every_lazy_import_resolves() -> None:
    run("""
        from penstock import *
        seen = set()
        while new := {name for name in sys.modules if name.partition(".")[0] == "penstock"} - seen:
            for module in new:
                for name in dir(sys.modules[module]):
                    getattr(sys.modules[module], name)
            seen |= new
        assert "penstock._processes.processes" in seen
    """)


def test_the_version_is_that_of_the_installed_package() -> None:
    assert penstock.__version__ == metadata.version("penstock-queue")


@pytest.mark.parametrize("call", ["enqueue('q', 't')", "submit('q', 't')", "enqueue_all([penstock.NewTask('q', 't')])"])
def test_the_first_use_may_be_at_exit(penstock_broker: TestBroker, call: str) -> None:
    run(f"""
        import atexit, threading, penstock
        atexit.register(lambda: penstock.Client().{call})
    """)
    assert penstock_broker.client().queues.get("q").stats.available == 1


def test_the_first_use_may_be_under_freezegun(penstock_broker: TestBroker) -> None:
    run("""
        import datetime, freezegun, penstock
        with freezegun.freeze_time("2020-01-01"):
            worker = penstock.Worker(queues=["q"])
        @worker.task
        def combine(day: datetime.date, moment: datetime.datetime) -> datetime.datetime:
            return datetime.datetime.combine(day, moment.time())
        now = datetime.datetime.now()
        with worker:
            assert (task := combine.enqueue(now.date(), now)).wait() == now
        assert type(penstock.default_client().get(task).create_time) is datetime.datetime
    """)


@pytest.mark.parametrize("name", ["Client", "Worker"])
@pytest.mark.parametrize("paused_at", ["fork", "link"])
def test_a_fork_during_the_first_use_in_another_thread(penstock_broker: TestBroker, name: str, paused_at: str) -> None:
    """The import continues only when the forking thread waits for it, or after the fork."""
    run(f"""
        import os, signal, threading, warnings, penstock
        warnings.filterwarnings("ignore", ".*multi-threaded")
        importing, resume = threading.Event(), threading.Event()
        def pause(event, arguments):
            if event == "import" and arguments[0] == "penstock._rpc.{paused_at}":
                importing.set()
                resume.wait()
        sys.addaudithook(pause)
        thread = threading.Thread(target=lambda: penstock.{name} and penstock.Client().enqueue("q", "t"))
        thread.start()
        importing.wait()
        sys.setprofile(lambda frame, *_: frame.f_code.co_name == "import_module" and (sys.setprofile(None), resume.set()))
        if os.fork() == 0:
            signal.alarm(60)
            penstock.Client().enqueue("q", "t")
            os._exit(0)
        resume.set()
        assert os.wait()[1] == 0
        thread.join()
    """)
    assert penstock_broker.client().queues.get("q").stats.available == 2
