"""Commands and file operations that all artifacts use."""

import hashlib
import os
import shutil
import subprocess
from pathlib import Path

SOURCE = Path(__file__).resolve().parents[3]


class PackagingError(Exception):
    """A failure that is reported without a traceback."""


def run(*command: str | Path, cwd: Path | None = None) -> str:
    environment = {**os.environ, "LC_ALL": "C.UTF-8"}
    done = subprocess.run(command, cwd=cwd, env=environment, capture_output=True, encoding="utf-8", errors="replace")
    if done.returncode != 0:
        raise PackagingError(f"{command[0]} exited with code {done.returncode}:\n{done.stdout}{done.stderr}".rstrip())
    return done.stdout


def copy(source: Path, target: Path, mode: int = 0o644) -> Path:
    target.parent.mkdir(parents=True, exist_ok=True)
    shutil.copyfile(source, target)
    target.chmod(mode)
    return target


def write(target: Path, text: str) -> None:
    target.parent.mkdir(parents=True, exist_ok=True)
    target.write_text(text, encoding="utf-8")


def tar(*arguments: str | Path, owner: int = 0) -> None:
    """Runs tar without recording the build user or the order of directory entries."""
    run("tar", "--sort=name", "--numeric-owner", f"--owner={owner}", f"--group={owner}", *arguments)


def sha256(file: Path) -> str:
    with file.open("rb") as stream:
        return hashlib.file_digest(stream, "sha256").hexdigest()
