"""Every Python example in README.md, docs/ and the shared guides runs, and prints what its comments say."""

from __future__ import annotations

import re
import sys
import types
from pathlib import Path

import pytest

from penstock.testing import TestBroker
from worker_support import warnings_in

ROOT = Path(__file__).parent.parent
GUIDES = [ROOT.parents[1] / f"docs/guides/{name}.md" for name in ("cache", "spool", "outbox", "migrate")]
EXAMPLES = {
    page.name: re.findall(r"^```python\n(.*?)^```$", page.read_text(encoding="utf-8"), re.MULTILINE | re.DOTALL)
    for page in [ROOT / "README.md", *sorted(ROOT.glob("docs/*.md")), *GUIDES]
}
PAGES = [page for page, blocks in EXAMPLES.items() if blocks]


@pytest.mark.parametrize("page", PAGES)
def test_examples_run_and_print_what_they_say(
    page: str,
    penstock_broker: TestBroker,
    capfd: pytest.CaptureFixture[str],
    caplog: pytest.LogCaptureFixture,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    module = types.ModuleType("__main__" if page == "README.md" else "example")
    monkeypatch.setitem(sys.modules, module.__name__, module)
    monkeypatch.setattr("penstock._producer.outgoing._middleware", [])
    for block in EXAMPLES[page]:
        expected = re.findall(r"print\(.*\)  # (.*)$", block, re.MULTILINE)
        exec(compile(block, page, "exec", dont_inherit=True), vars(module))
        assert capfd.readouterr().out.splitlines() == expected, block
    assert not warnings_in(caplog)


def test_there_are_examples() -> None:
    assert len(PAGES) > 5
