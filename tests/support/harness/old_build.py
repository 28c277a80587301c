"""Builds the programs of an earlier release, once per machine: python3 -m harness.old_build COMMIT."""

import argparse
import fcntl
import hashlib
import os
import re
import shlex
import shutil
import subprocess
import sys
from pathlib import Path
from unittest import SkipTest

from harness.paths import ROOT

PREVIOUS_RELEASE = "8c2ac4de"
# Writes the data for the tests of migrations from format 5.
FORMAT_5_RELEASE = "7bab2374"
PROGRAMS = ("penstock-broker", "penstock")
SKIP_EXIT_CODE = 77
# No test measures the speed of an old release.
CMAKE_OPTIONS = (
    "-GNinja",
    "-DCMAKE_BUILD_TYPE=Debug",
    "-DCMAKE_CXX_FLAGS_DEBUG=-O0",
    "-DPENSTOCK_INSTALL=OFF",
    "-DPENSTOCK_WERROR=OFF",
    *(f"-DPENSTOCK_BUILD_{part}=OFF" for part in ("DASHBOARD", "EXAMPLES", "RELAY", "TESTS")),
    "--no-warn-unused-cli",
)
_GIT = ("git", "-c", "safe.directory=*", "-C", ROOT)


def old_programs(commit: str) -> Path:
    """Returns the directory of the release's programs. Raises SkipTest if they are neither given nor buildable."""
    variable = f"PENSTOCK_OLD_BIN_{commit}"
    if prebuilt := os.environ.get(variable):
        if missing := [name for name in PROGRAMS if not Path(prebuilt, name).is_file()]:
            raise FileNotFoundError(f"{variable}={prebuilt} has no {' and no '.join(missing)}")
        return Path(prebuilt).resolve()

    entry = _cache_entry(commit)
    entry.mkdir(parents=True, exist_ok=True)
    with (entry / "lock").open("w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            print(f"waiting for another build of {commit}", flush=True)
            fcntl.flock(lock, fcntl.LOCK_EX)
        if not (entry / "bin").exists():
            _build(commit, entry, lock.fileno())
    return entry / "bin"


def old_worker_build(commit: str) -> Path:
    """Returns a Ninja build directory with the release's penstock-worker and its C++ libraries."""
    programs = old_programs(commit)
    if (programs / "penstock-worker").exists() and (programs.parent / "build.ninja").exists():
        return programs.parent
    source = _cache_entry(commit) / "worker"
    source.mkdir(parents=True, exist_ok=True)
    with (source / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (source / "build/bin/penstock-worker").exists():
            _compile(commit, source, lock.fileno(), "penstock-worker")
    return source / "build"


def compile_with_release(commit: str, source: Path, program: Path) -> None:
    """Uses the include directories and libraries of the release's penstock-worker."""
    build = old_worker_build(commit)
    commands = subprocess.check_output(["ninja", "-t", "commands", "penstock-worker"], cwd=build, text=True)
    includes = dict.fromkeys(word for word in shlex.split(commands) if word.startswith("-I/"))
    includes |= dict.fromkeys(f"-I{path}" for path in re.findall(r"-isystem (\S+)", commands))
    link = shlex.split(commands.splitlines()[-1])
    libraries = [word for word in link if re.fullmatch(r"-l.*|[^-].*\.(a|so[.\d]*)", word)]
    compiler = os.environ.get("CXX", "c++")
    subprocess.run([compiler, "-std=c++20", *includes, source, *libraries, "-o", program], cwd=build, check=True)


def extract(commit: str, directory: Path, *paths: str) -> None:
    """Copies the release's sources. They get the commit's time, so an interrupted build can continue."""
    archive = subprocess.check_output([*_GIT, "archive", _resolve(commit), *paths])
    directory.mkdir(exist_ok=True)
    subprocess.run(["tar", "-x", "-C", directory], input=archive, check=True)


def _resolve(commit: str) -> str:
    if not shutil.which("git"):
        raise SkipTest("needs git")
    found = subprocess.run([*_GIT, "rev-parse", "--verify", f"{commit}^{{commit}}"], capture_output=True, text=True)
    if found.returncode != 0:
        raise SkipTest(f"needs a clone with the commit {commit}")
    return found.stdout.strip()


def _cache_entry(commit: str) -> Path:
    # The programs link to the system's shared libraries, which change with its release.
    recipe = repr((CMAKE_OPTIONS, PROGRAMS, Path("/etc/os-release").read_text()))
    cache = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache").resolve()
    return cache / "penstock/releases" / f"{_resolve(commit)}-{hashlib.sha256(recipe.encode()).hexdigest()[:8]}"


def _build(commit: str, entry: Path, lock: int) -> None:
    source = entry / "source"
    _compile(commit, source, lock, *PROGRAMS)
    (source / "build/bin").rename(entry / "bin")
    shutil.rmtree(source)


def _compile(commit: str, source: Path, lock: int, *targets: str) -> None:
    extract(commit, source)
    jobs = os.environ.get("PENSTOCK_JOBS", "2")
    for arguments in (["-B", "build", *CMAKE_OPTIONS], ["--build", "build", "--parallel", jobs, "--target", *targets]):
        # A build that outlives this process keeps the lock.
        subprocess.run(["cmake", *arguments], cwd=source, check=True, pass_fds=[lock])


def old_programs_or_exit(commit: str) -> Path:
    """Like old_programs, for scripts outside unittest."""
    try:
        return old_programs(commit)
    except SkipTest as reason:
        print(f"skipped: {reason}")
        sys.exit(SKIP_EXIT_CODE)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("commit")
    print(old_programs_or_exit(parser.parse_args().commit))
