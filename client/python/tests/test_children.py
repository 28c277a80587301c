"""Handlers in child processes."""

from __future__ import annotations

from pathlib import Path

import pytest

from penstock import default_client
from worker_support import PATIENCE, death_of, is_running, python, until, worker_command

pytestmark = pytest.mark.usefixtures("penstock_broker")
spawned_and_forked = pytest.mark.parametrize("flags", [[], ["--preload"]], ids=["spawned", "forked"])


def test_a_child_runs_exactly_what_was_registered(tmp_path: Path) -> None:
    source = """
        import functools, penstock
        worker = penstock.Worker(queues=["q"], concurrency=1)
        def bare(function): return lambda: f"({function()})"
        def wrapping(function): return functools.wraps(function)(bare(function))
        @worker.handler("below", processes=True)
        @wrapping
        def below(): return "below"
        @wrapping
        @worker.handler("above", processes=True)
        def above(): return "above"
        @worker.task("bare", processes=True)
        @bare
        def unnamed(): return "bare"
        @worker.task(processes=True)
        def named(): return named.type
        @worker.task("save", processes=True)
        def save(context: penstock.Context):
            try: context.save_checkpoint(bytes(100_000))
            except penstock.Error as error: return error.limit
        if __name__ == "__main__":
            worker.handler("guarded", processes=True)(lambda: None)
            worker.run()
    """
    expected = {
        "below": "(below)",
        "above": "above",
        "bare": "(bare)",
        "app.named": "app.named",
        "save": "limits.checkpoint",
    }
    with python(tmp_path, source):
        client = default_client()
        assert {type: client.enqueue("q", type, max_attempts=1).wait(PATIENCE) for type in expected} == expected
        assert "register it outside `if __name__" in death_of(client.enqueue("q", "guarded", max_attempts=1))[1]


@spawned_and_forked
def test_a_child_is_set_up_like_the_worker(tmp_path: Path, flags: list[str]) -> None:
    (tmp_path / "config.py").write_text("INSTALLED_APPS = ['django.contrib.contenttypes']")
    (tmp_path / "jobs.py").write_text(
        "import logging\n"
        "from django.contrib.contenttypes.models import ContentType\n"
        "steps = []\n"
        "def job(): logging.info('steps %s', steps)\n"
    )
    source = """
        import contextlib, os, django, penstock
        os.environ["DJANGO_SETTINGS_MODULE"] = "config"
        django.setup()
        import jobs
        jobs.steps.append("import")
        worker = penstock.Worker(queues=["q"])
        worker.task("t", processes=True)(jobs.job)
        worker.on_start(lambda: jobs.steps.append("hook"))
        worker.on_stop(lambda: print("stopped after", jobs.steps[-1]))
        for name in "ab":
            worker.use(lambda context, name=name: contextlib.nullcontext(jobs.steps.append(name)))
    """
    with worker_command(tmp_path, source, *flags) as worker:
        task = default_client().enqueue("q", "t")
        worker.read_until(f"[{task}] root: steps ['import', 'hook', 'a', 'b']")
        worker.terminate()
        worker.read_until("stopped after b")
        worker.read_until("stopped after hook")
        assert worker.wait() == 0


@spawned_and_forked
def test_programs_end_with_their_handlers_process(
    tmp_path: Path, flags: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.delenv("PYTHONUNBUFFERED", raising=False)  # the output of a child that is killed must still arrive
    source = """
        import ctypes, os, time, penstock
        worker = penstock.Worker(queues=["q"])
        def handler(context: penstock.Context, how: str):
            if (pid := os.fork()) == 0:
                time.sleep(300)
                os._exit(0)
            try:
                print("forked", pid)
                if how == "crash": os._exit(3)
                (time if how == "sleep" else ctypes.PyDLL(None)).sleep(300)
            except penstock.Cancelled:
                print("interrupted:", context.cancel_reason)
                raise
        worker.handler("patient", processes=True, kill_grace=300)(handler)
        worker.handler("hasty", processes=True, kill_grace=0.01)(handler)
    """
    client = default_client()

    def start(type: str, how: str) -> tuple[str, int]:
        return client.enqueue("q", type, how, max_attempts=1), int(worker.read_until("forked").split()[1])

    def await_end(pid: int) -> None:
        until(lambda: not is_running(pid))

    with worker_command(tmp_path, source, *flags) as worker:
        task, pid = start("patient", "sleep")
        client.cancel(task)
        worker.read_until("interrupted: cancelled")
        await_end(pid)
        task, pid = start("hasty", "hold the interpreter lock")
        client.cancel(task)
        await_end(pid)
        task, pid = start("patient", "crash")
        assert "exited with code 3" in death_of(task)[1]
        await_end(pid)
        _, pid = start("patient", "hold the interpreter lock")
        worker.kill()
        await_end(pid)


@spawned_and_forked
def test_no_child_inherits_signal_handlers_or_masks(tmp_path: Path, flags: list[str]) -> None:
    source = """
        import multiprocessing, subprocess, time, penstock
        worker = penstock.Worker(queues=["q"])
        def handler():
            forked = multiprocessing.get_context("fork").Process(target=time.sleep, args=[60])
            forked.start()
            forked.terminate()
            forked.join()
            program = subprocess.Popen(["sleep", "60"])
            program.terminate()
            return forked.exitcode, program.wait()
        worker.handler("thread")(handler)
        worker.handler("process", processes=True)(handler)
    """
    with worker_command(tmp_path, source, *flags):
        for type in ("thread", "process"):
            assert default_client().enqueue("q", type).wait(PATIENCE) == [-15, -15]


@spawned_and_forked
def test_children_are_recycled_by_tasks_and_by_memory(tmp_path: Path, flags: list[str]) -> None:
    source = """
        import os, penstock
        worker, leak = penstock.Worker(queues=["q"]), []
        @worker.handler("t")
        def handler(mebibytes: int):
            leak.append(b"x" * (mebibytes << 20))
            return os.getpid()
    """
    with worker_command(
        tmp_path, source, *flags, "--processes=1", "--max-tasks-per-child=2", "--max-memory-per-child=150MiB"
    ):
        pids = [default_client().enqueue("q", "t", size, max_attempts=1).wait(PATIENCE) for size in (0, 0, 150, 0)]
        assert [pids.index(pid) for pid in pids] == [0, 0, 2, 3]
        until(lambda: not any(map(is_running, pids[:3])))


@pytest.mark.full
def test_a_child_is_kept_if_its_task_times_out_during_its_setup(tmp_path: Path) -> None:
    source = """
        import multiprocessing, os, time, penstock
        worker = penstock.Worker(queues=["q"], concurrency=1)
        worker.handler("t", processes=True, kill_grace=300)(lambda: os.getpid())
        @worker.on_start
        def slow():
            if multiprocessing.parent_process():
                from penstock._processes import child as _child
                import gc
                child, = [each for each in gc.get_objects() if type(each) is _child._Child]
                while not child._reason and not os.path.exists("first"): time.sleep(0.01)
                with open("first", "a") as file: print(os.getpid(), file=file)
    """
    with worker_command(tmp_path, source):
        assert "run timeout" in death_of(default_client().enqueue("q", "t", run_timeout=0.01, max_attempts=1))[1]
        pid = default_client().enqueue("q", "t").wait(PATIENCE)
    assert (tmp_path / "first").read_text() == f"{pid}\n"


def test_a_child_survives_sigterm_while_it_starts(tmp_path: Path) -> None:
    source = """
        import os, signal, penstock
        worker = penstock.Worker(queues=["q"])
        @worker.task("mask", processes=True)
        def mask(): return len(signal.pthread_sigmask(signal.SIG_BLOCK, []))
        if __name__ == "__main__": worker.run()
        else: os.kill(os.getpid(), signal.SIGTERM)
    """
    with python(tmp_path, source, "app.py"):
        assert default_client().enqueue("q", "mask", max_attempts=1).wait(PATIENCE) == 0


@pytest.mark.parametrize("configured_by_import", [True, False])
def test_a_child_does_not_run_without_a_django_setting(tmp_path: Path, configured_by_import: bool) -> None:
    source = f"""
        import django, penstock
        from django.conf import settings
        worker = penstock.Worker(queues=["q"], processes=True)
        worker.handler("t")(lambda: hasattr(settings, "RULE"))
        if {configured_by_import} or __name__ == "__main__":
            settings.configure(RULE=lambda: None)
            django.setup()
        if __name__ == "__main__": worker.run()
    """
    with python(tmp_path, source):
        task = default_client().enqueue("q", "t", max_attempts=1)
        if configured_by_import:
            assert task.wait(PATIENCE) is True
        else:
            assert "cannot pass the setting RULE" in death_of(task)[1]
