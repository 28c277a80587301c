"""A pytest plug-in that runs the tests of selection.json, and writes their outcomes to outcomes.json."""

import json
from pathlib import Path

DIRECTORY = Path.cwd()
# These process 1,000 tasks against a timeout, so they run alone.
DEFERRED = ("large_header", "large_group")
outcomes = {}


def pytest_collection_modifyitems(items):
    selection = json.loads((DIRECTORY / "selection.json").read_text())
    if "names" in selection:
        items[:] = [item for item in items if item.nodeid in selection["names"]]
        for item in items:
            if "::test_trace_log_arguments::" in item.nodeid:  # these rely on an earlier test to start the worker
                item.fixturenames.insert(0, "celery_session_worker")
    else:
        items[:] = items[selection["shard"] :: selection["shards"]]
        outcomes.update({item.nodeid: "deferred" for item in items if any(word in item.name for word in DEFERRED)})
        items[:] = [item for item in items if item.nodeid not in outcomes]


def pytest_runtest_logreport(report):
    if report.when == "setup" or not report.passed:  # also of a rerun
        outcomes[report.nodeid] = report.outcome


def pytest_sessionfinish():
    (DIRECTORY / "outcomes.json").write_text(json.dumps(outcomes))
