"""Builds the previous release's interpreter with its library, and the current interpreter with the current library."""

import subprocess
import sys
from pathlib import Path
from typing import NamedTuple

from deployment import Command
from harness.old_build import PREVIOUS_RELEASE, compile_with_release, extract
from harness.paths import BIN, ROOT

INTERPRETERS = Path("tests/features/replay/interpreters")


class Commands(NamedTuple):
    old: Command
    new: Command


def python(old: Path) -> Commands:
    _extract(old, "interpreter.py", "client/python")
    _run(sys.executable, "-m", "venv", old / "env")
    _run(old / "env/bin/python", "-m", "pip", "install", "--quiet", old / "client/python")
    _run(ROOT / "client/python/check", "driver")
    source = INTERPRETERS / "interpreter.py"
    return Commands(
        [old / "env/bin/python", old / source], [ROOT / "client/python/build/env/bin/python", ROOT / source]
    )


def typescript(old: Path) -> Commands:
    _extract(old, "interpreter.ts", "client/typescript")
    # The tracking of promises starts when `step` is read, which must precede the first branch.
    source, handler = old / INTERPRETERS / "interpreter.ts", "async (_, task) => {"
    source.write_text(source.read_text().replace(handler, f"{handler} void task.step;"))
    _run(ROOT / "client/typescript/check", "driver")
    tools = ROOT / "client/typescript/node_modules"
    (old / "client/typescript/node_modules").symlink_to(tools)
    _run("node", old / "client/typescript/scripts/generate.mjs")
    options = ("--bundle", "--platform=node", "--packages=external", "--log-level=warning")
    for tree, name in ((old, "old.cjs"), (ROOT, "new.cjs")):
        _run(tools / ".bin/esbuild", tree / INTERPRETERS / "interpreter.ts", *options, f"--outfile={old / name}")
    return Commands(["node", old / "old.cjs"], ["node", old / "new.cjs"])


def go(old: Path) -> Commands:
    _extract(old, "interpreter.go", "client/go")
    for tree, name in ((old, "old"), (ROOT, "new")):
        _run(tree / "client/go/generate")
        _run("go", "build", "-C", tree / "client/go", "-o", old / name, tree / INTERPRETERS / "interpreter.go")
    return Commands([old / "old"], [old / "new"])


def cpp(old: Path) -> Commands:
    _extract(old, "interpreter.cc")
    compile_with_release(PREVIOUS_RELEASE, old / INTERPRETERS / "interpreter.cc", old / "old")
    return Commands([old / "old"], [BIN / "replay_interpreter"])


def _extract(old: Path, interpreter: str, *paths: str) -> None:
    extract(PREVIOUS_RELEASE, old, "CMakeLists.txt", "LICENSE", "proto", str(INTERPRETERS / interpreter), *paths)


def _run(*command: str | Path) -> None:
    subprocess.run(command, check=True)
