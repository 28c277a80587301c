"""Builds the programs of an earlier release."""

import subprocess

from harness.paths import ROOT

RELEASE = "ded253e"
GIT = ["git", "-c", "safe.directory=*", "-C", ROOT]


def git(*arguments):
    return subprocess.run([*GIT, *arguments], check=True, stdout=subprocess.PIPE).stdout


def build(commit):
    source = ROOT / "build/upgrade" / git("rev-parse", commit).decode().strip()
    if not (source / "CMakeLists.txt").exists():
        source.mkdir(parents=True, exist_ok=True)
        subprocess.run(["tar", "-x", "-C", source], input=git("archive", commit), check=True)
    subprocess.run(["cmake", "--preset", "dev"], cwd=source, check=True)
    subprocess.run(["cmake", "--build", "build/dev", "--target", "penstock-broker", "penstock"], cwd=source, check=True)
    return source / "build/dev/bin"
