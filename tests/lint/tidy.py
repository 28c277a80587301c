"""tidy.py SOURCE_DIR BUILD_DIR: runs clang-tidy on every C++ source and header whose code differs from the base commit.

The base is in tests/lint/tidy_base. Parsing headers takes most of the time, so the changed files of one translation
unit are checked together. A pass is cached per file, for all checkouts of the machine, until the file, a project
header that it includes, its flags, the checks or clang-tidy change.

Unchanged sources that include a changed header are checked only for compiler errors and lock annotations.
"""

import functools
import hashlib
import os
import re
import subprocess
import sys
import tempfile
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from callers import find_callers
from checkout import changed_cpp_files, has_commit
from translation_units import Unit, read_units, with_includes

CLANG_TIDY = "clang-tidy-22"
SKIP_EXIT_CODE = 77
# Bounds the cost of a widely included header. Parsing a unit takes 5 to 10 s.
CALLER_UNITS_MAX = 8
# clang-tidy reports errors in any file, whatever its checks and its header filter are.
_WARNINGS = ("-Wno-everything", "-Werror=thread-safety")
# clang-tidy requires at least one check. This one does not walk the syntax tree, and the filter drops its findings.
_ERRORS_ONLY = ("--checks=-*,readability-duplicate-include", "--header-filter=^$")
# This check takes every included file for a header.
_UNITY_ARTIFACT = re.compile(r"\.cc:\d+:\d+: error: .*\[google-global-names-in-headers")


class Tidy:
    def __init__(self, root: Path, build: Path) -> None:
        self.root, self.build = root, build
        self.directories = (root, build / "proto", build / "generated", build / "include")
        self.units = read_units(root, build)
        self.cache = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "penstock/clang-tidy"
        self.cache.mkdir(parents=True, exist_ok=True)
        self.version = subprocess.check_output([CLANG_TIDY, "--version"], text=True)
        # By itself, clang finds only Debian's libstdc++.
        libgcc = subprocess.check_output(["g++", "-print-libgcc-file-name"], text=True).strip()
        self.gcc = f"--gcc-install-dir={Path(libgcc).resolve().parent}"

    def inputs(self, file: str) -> set[Path]:
        return with_includes(self.root / file, self.directories)

    def unit_for(self, file: str) -> Unit:
        """The unit that compiles the file, or else the nearest one that includes it."""
        for unit in self.units:
            if str(Path(file).with_suffix(".cc")) in unit.sources:
                return unit
        for unit in sorted(self.units, key=lambda unit: -len(os.path.commonpath([unit.sources[0], file]))):
            if any(self.root / file in self.inputs(source) for source in unit.sources):
                return unit
        # Not in this build: an example project that uses the installed headers, for instance.
        paths = [f"-I{(self.root / file).parent}", *(f"-isystem{directory}" for directory in self.directories[1:])]
        return Unit(("-std=gnu++23", *paths), f'#include "{file}"\n')

    def cache_entry(self, file: str, unit: Unit, lint: bool) -> Path:
        paths = sorted(self.inputs(file) | {self.root / ".clang-tidy"})
        parts = [self.version, self.gcc, file, str(lint), *_WARNINGS, *unit.flags, *map(_digest, paths)]
        key = "\n".join(parts).replace(str(self.root), "")
        return self.cache / hashlib.sha256(key.encode()).hexdigest()

    def check(self, unit: Unit, files: set[str], lint: bool) -> bool:
        with tempfile.NamedTemporaryFile("w", suffix=".cc", dir=self.build) as source:
            source.write(unit.reduced_to(files).replace("\n", "  // NOLINT\n"))
            source.flush()
            command = [
                *(CLANG_TIDY, "--quiet", f"--config-file={self.root}/.clang-tidy", "--warnings-as-errors=*"),
                *([f"--header-filter=/({'|'.join(map(re.escape, files))})$"] if lint else _ERRORS_ONLY),
                *(source.name, "--", self.gcc, *unit.flags, f"-I{self.root}", *_WARNINGS),
            ]
            done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, errors="replace")
        errors = re.findall(r"^.*error: .*", done.stdout, re.M)
        if done.returncode != 0 and not (done.returncode == 1 and errors and all(map(_UNITY_ARTIFACT.search, errors))):
            print(f"{done.stdout}clang-tidy exited with {done.returncode} for {' '.join(sorted(files))}", flush=True)
            return False
        for file in files:
            self.cache_entry(file, unit, lint).touch()
        return True


@functools.cache
def _digest(path: Path) -> str:
    """Read once, before the check, so that an edit during the run is not recorded as passed."""
    return hashlib.sha256(path.read_bytes()).hexdigest()


def main() -> int:
    root, build = (Path(argument).resolve() for argument in sys.argv[1:3])
    base = re.sub(r"#.*", "", (root / "tests/lint/tidy_base").read_text()).strip()
    if not has_commit(root, base):
        print(f"this clone lacks the commit {base} of tests/lint/tidy_base; try git fetch --unshallow")
        return SKIP_EXIT_CODE
    tidy = Tidy(root, build)
    changed = changed_cpp_files(root, base)
    batches: dict[Unit, set[str]] = defaultdict(set)
    for file in sorted(changed):
        unit = tidy.unit_for(file)
        if not tidy.cache_entry(file, unit, lint=True).exists():
            batches[unit].add(file)
    cached = len(changed) - sum(map(len, batches.values()))
    print(f"{len(changed)} files changed since {base[:7]}, {cached} cached; {len(batches)} units to check", flush=True)
    work = [(unit, files, True) for unit, files in batches.items()]
    callers = find_callers(root, tidy.directories, tidy.units, changed)
    for unit, files in callers[:CALLER_UNITS_MAX]:
        if uncached := {file for file in files if not tidy.cache_entry(file, unit, lint=False).exists()}:
            work.append((unit, uncached, False))
    print(f"{len(callers)} units include a changed header; {len(work) - len(batches)} to check", flush=True)
    if omitted := callers[CALLER_UNITS_MAX:]:
        print(f"{len(omitted)} of them are over the limit; building the preset clang checks all", flush=True)
    with ThreadPoolExecutor(int(os.environ.get("PENSTOCK_JOBS") or os.cpu_count() or 1)) as pool:
        passed = list(pool.map(lambda batch: tidy.check(*batch), work))
    return 0 if all(passed) else 1


if __name__ == "__main__":
    sys.exit(main())
