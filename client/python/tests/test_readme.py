"""Every Python example of README.md runs, and prints what it says."""

from __future__ import annotations

import re
import sys
import types
from pathlib import Path
from typing import Any

import pytest

from penstock.testing import TestBroker

README = Path(__file__).parent.parent / "README.md"
BLOCKS = re.findall(r"^```python\n(.*?)^```$", README.read_text(encoding="utf-8"), re.MULTILINE | re.DOTALL)


def test_examples_run_and_print_what_they_say(
    penstock_broker: TestBroker, capfd: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    module = types.ModuleType("readme")
    monkeypatch.setitem(sys.modules, "readme", module)
    names: dict[str, Any] = vars(module)
    for block in BLOCKS:
        expected = re.findall(r"print\(.*\)  # (.*)$", block, re.MULTILINE)
        exec(compile(block, str(README), "exec", dont_inherit=True), names)
        assert capfd.readouterr().out.splitlines() == expected, block
    names["test_reminder"](penstock_broker)


def test_there_are_examples() -> None:
    assert len(BLOCKS) > 5
