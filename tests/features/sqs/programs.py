"""Builds and runs the third-party clients and servers."""

import contextlib
import os
import signal
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

HERE = Path(__file__).resolve().parent
TIMEOUT_SECONDS = 900  # Only ends a program that hangs.


@contextlib.contextmanager
def running(*command: str | Path, **options: Any) -> Iterator[subprocess.Popen[str]]:
    """Kills the process and its children at the end of the block."""
    with subprocess.Popen(command, stdin=subprocess.DEVNULL, text=True, process_group=0, **options) as process:
        try:
            yield process
        finally:
            if process.returncode is None:
                os.killpg(process.pid, signal.SIGKILL)


def run(*command: str | Path, **options: Any) -> str:
    """Returns standard output. If the command fails, the exception contains all its output."""
    with running(*command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, **options) as process:
        try:
            output, errors = process.communicate(timeout=TIMEOUT_SECONDS)
        except subprocess.TimeoutExpired as error:
            error.add_note(((error.stdout or b"") + (error.stderr or b""))[-20_000:].decode(errors="replace"))
            raise
    if process.returncode != 0:
        raise AssertionError(f"{command[0]} exited with {process.returncode}:\n{output}{errors}")
    return output


def build_go(source: Path, directory: Path) -> Path:
    run("go", "build", "-C", source, "-buildvcs=false", "-o", directory / "main", ".")
    return directory / "main"


def maven_classpath(pom: Path, directory: Path) -> str:
    """Downloads the dependencies of `pom`."""
    goal = "org.apache.maven.plugins:maven-dependency-plugin:3.11.0:build-classpath"
    run("mvn", "--quiet", "--batch-mode", "--file", pom, goal, f"-Dmdep.outputFile={directory}/classpath")
    return (directory / "classpath").read_text()
