"""Builds each interpreter with the library of 7bab2374 and with the current one."""

import os
import re
import shlex
import subprocess
import sys
from pathlib import Path
from typing import NamedTuple

from deployment import Command
from harness.old_build import FORMAT_5_RELEASE, extract, old_worker_build
from harness.paths import BIN, ROOT

INTERPRETERS = Path("tests/features/replay/interpreters")
NEWER_API = re.compile(r"// begin newer API.*?// end newer API", re.DOTALL)


class Commands(NamedTuple):
    old: Command
    new: Command


def python(old: Path) -> Commands:
    _extract(old, "interpreter.py", "client/python")
    _run(sys.executable, "-m", "venv", old / "env")
    _run(old / "env/bin/python", "-m", "pip", "install", "--quiet", old / "client/python")
    _run(ROOT / "client/python/check", "driver")
    source = ROOT / INTERPRETERS / "interpreter.py"
    return Commands([old / "env/bin/python", source], [ROOT / "client/python/build/env/bin/python", source])


def typescript(old: Path) -> Commands:
    _extract(old, "interpreter.ts", "client/typescript")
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
    compile_worker(old_worker_build(FORMAT_5_RELEASE), old / INTERPRETERS / "interpreter.cc", old / "old")
    return Commands([old / "old"], [BIN / "replay_interpreter"])


def compile_worker(build: Path, source: Path, program: Path) -> None:
    """Uses the include directories and libraries of that build's penstock-worker."""
    commands = subprocess.check_output(["ninja", "-t", "commands", "penstock-worker"], cwd=build, text=True)
    includes = dict.fromkeys(word for word in shlex.split(commands) if word.startswith("-I/"))
    includes |= dict.fromkeys(f"-I{path}" for path in re.findall(r"-isystem (\S+)", commands))
    link = shlex.split(commands.splitlines()[-1])
    libraries = [word for word in link if re.fullmatch(r"-l.*|[^-].*\.(a|so[.\d]*)", word)]
    compiler = os.environ.get("CXX", "c++")
    subprocess.run([compiler, "-std=c++20", *includes, source, *libraries, "-o", program], cwd=build, check=True)


def _extract(old: Path, interpreter: str, *paths: str) -> None:
    extract(FORMAT_5_RELEASE, old, "CMakeLists.txt", "LICENSE", "proto", *paths)
    (old / INTERPRETERS).mkdir(parents=True)
    (old / INTERPRETERS / interpreter).write_text(NEWER_API.sub("", (ROOT / INTERPRETERS / interpreter).read_text()))


def _run(*command: str | Path) -> None:
    subprocess.run(command, check=True)
