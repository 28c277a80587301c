"""Runs t/integration of Celery's source package. Every test that passes with a Redis broker must pass with Penstock."""

import functools
import json
import shutil
import subprocess
import sys
import tempfile
from collections import ChainMap, Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import celery

# The tests mostly wait.
PARALLEL = 8
CANVAS_SHARDS = 6
# These also fail intermittently with Redis, or depend on speed alone. No other test gets the extra reruns.
FLAKY = (
    "::test_replaced_task_nesting_level_0",  # resets its flag after the worker may have set it
    "::test_trace_log_arguments::",  # allows 10 ms for a log record
    "_fail_multiple_on_body_failure",  # allows 42 errbacks no time after the first
    "::test_mem_leak_",  # measures RSS, and uses no broker
)
FLAKY_RERUNS = 6
OMITTED = {
    # Tests of Redis itself.
    "test_connection_recovery.py",  # kombu's Redis transport; skips itself with any other broker
    # These connect to other servers, whichever broker is under test. session.py omits one more.
    "test_backend.py",  # Azure
    "test_native_delayed_delivery_binding.py",  # RabbitMQ's management API
    "test_rabbitmq_chord_unlock_routing.py",
    "test_rabbitmq_default_queue_type_fallback.py",
    "test_request_backend_down.py",  # a closed port
}
# Some tests leave processes behind, and all sessions use the same port for Redis.
ISOLATED = ["unshare", "--net", "--pid", "--kill-child", "--mount-proc"]


def download(directory):
    pip = [sys.executable, "-m", "pip", "download", "--quiet", "--disable-pip-version-check", "--no-deps"]
    subprocess.run([*pip, "--no-binary", "celery", f"celery=={celery.__version__}"], cwd=directory, check=True)
    subprocess.run(["tar", "-xf", f"celery-{celery.__version__}.tar.gz"], cwd=directory, check=True)
    return directory / f"celery-{celery.__version__}"


def run_session(source, broker, file, **selection):
    """Returns the outcome of each test, and pytest's output."""
    directory = Path(tempfile.mkdtemp(prefix=broker, dir=source.parent))
    shutil.copytree(source / "t", directory / "t", ignore=shutil.ignore_patterns("unit", "smoke"))
    shutil.copy(source / "pyproject.toml", directory)
    (directory / "selection.json").write_text(json.dumps(selection))
    with (directory / "log").open("w") as log:
        command = [*ISOLATED, sys.executable, Path(__file__).with_name("session.py"), broker, file]
        code = subprocess.run(command, cwd=directory, stdout=log, stderr=log).returncode
    output = (directory / "log").read_text(errors="replace")
    if code not in (0, 1) or not (directory / "outcomes.json").exists():
        raise RuntimeError(f"pytest did not finish with {broker}:\n{output}")
    for line in output.splitlines():
        if " RERUN " in line:
            print(f"Repeated by Celery's flaky marker with {broker}: {line}", flush=True)
    return json.loads((directory / "outcomes.json").read_text()), output


def sessions_of(source):
    """Each file gets its own process, as in Celery's CI, because some break the worker that the later ones share."""
    files = [path for path in source.glob("t/integration/test_*.py") if path.name not in OMITTED]
    for path in sorted(files, key=lambda path: -path.stat().st_size):
        shards = CANVAS_SHARDS if path.name == "test_canvas.py" else 1
        if "def test_" in path.read_text():
            for shard in range(shards):
                yield {"file": f"t/integration/{path.name}", "shard": shard, "shards": shards}


def failed_in(outcomes):
    return [name for name, outcome in outcomes.items() if outcome in ("failed", "deferred")]


def run_first(source, session):
    outcomes, output = run_session(source, "penstock", **session)
    if "failed" in outcomes.values():
        print(output[-10_000:], flush=True)
    return outcomes


def run_alone(source, session, outcomes, names, *, in_order=False):
    """Many tests allow one second or less for a reply, which the other sessions can use up.

    Returns the tests that this repeats. `in_order` also runs the earlier tests, on which one may depend.
    """
    repeated = [name for name in names if outcomes[name] == "failed"]
    if names:
        print("Running alone:", *names, flush=True)
        again, output = run_session(source, "penstock", **session, **({} if in_order else {"names": names}))
        outcomes |= {name: again[name] for name in names}
        if any(again[name] == "failed" for name in names):
            print(output[-10_000:], flush=True)
    return repeated


def outcomes_with_redis(source, session, outcomes):
    """Runs only the tests that have not passed with Penstock, since no other can change the verdict."""
    if not (names := [name for name, outcome in outcomes.items() if outcome != "passed"]):
        return {}
    baseline, _ = run_session(source, "redis", **session, names=names)
    if failed := failed_in(baseline):  # a test may depend on earlier ones
        in_order, _ = run_session(source, "redis", **session)
        baseline |= {name: "passed" for name in failed if in_order[name] == "passed"}
    return baseline


def main():
    with tempfile.TemporaryDirectory(prefix="penstock_celery_") as directory, ThreadPoolExecutor(PARALLEL) as executor:
        source = download(Path(directory))
        sessions = list(sessions_of(source))
        results = list(executor.map(functools.partial(run_first, source), sessions))
        reruns = Counter()
        for session, outcomes in zip(sessions, results, strict=True):
            reruns.update(run_alone(source, session, outcomes, failed_in(outcomes)))
        with_redis = ChainMap(*executor.map(functools.partial(outcomes_with_redis, source), sessions, results))
        for session, outcomes in zip(sessions, results, strict=True):
            for attempt in range(FLAKY_RERUNS):
                flaky = [name for name in failed_in(outcomes) if any(part in name for part in FLAKY)]
                names = [name for name in flaky if with_redis[name] == "passed"]
                reruns.update(run_alone(source, session, outcomes, names, in_order=attempt % 2 == 0))
    with_penstock = ChainMap(*results)
    for name, count in sorted(reruns.items()):
        print(f"{name}: {with_penstock[name]} in run {count + 1}, after failing in the earlier ones")
    for name in sorted(with_redis):
        print(f"{name}: {with_penstock[name]} with Penstock, {with_redis[name]} with Redis")
    counts = Counter(with_penstock.values())
    print(f"Celery {celery.__version__} with Penstock: {dict(counts)}")
    if regressions := [name for name, outcome in with_redis.items() if outcome == "passed" != with_penstock[name]]:
        sys.exit(f"these tests pass only with Redis: {regressions}")
    if counts["passed"] <= 0.85 * len(with_penstock):
        sys.exit("too few tests pass with either broker for a comparison")


if __name__ == "__main__":
    main()
