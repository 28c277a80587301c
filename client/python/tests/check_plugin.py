"""The pytest hooks behind `check`: selection by name, and a SKIPPED line for each skipped test or module."""

from __future__ import annotations

import re

import pytest


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--name-contains", default="", help="run only tests whose name or file name contains this string")


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    # Unlike -k, this accepts any string, such as the name of a shared case.
    wanted = _normalized(config.getoption("--name-contains"))
    items[:] = [item for item in items if wanted in _normalized(item.nodeid)]


def _normalized(name: str) -> str:
    return name.lower().replace(" ", "_")


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    for outcome in ("skipped", "xfailed"):
        for report in terminalreporter.stats.get(outcome, []):
            reason = report.wasxfail if outcome == "xfailed" else report.longrepr[2].removeprefix("Skipped: ")
            name = re.sub(r"[\s:]+", "_", report.nodeid.removeprefix("tests/").replace("::", "/"))
            terminalreporter.write_line(f"SKIPPED: python/{name}: {' '.join(reason.split()) or 'no reason given'}")
