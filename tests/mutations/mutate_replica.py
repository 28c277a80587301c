#!/usr/bin/env python3
"""mutate_replica.py BUILD_FOLDER: the cluster's simulation finds each mistake in the replica's decisions.

It is quick enough to be a test: only the replica is compiled again, and linked with what Ninja has built.
"""

import os
import pathlib
import shlex
import subprocess
import sys
import tempfile

sys.dont_write_bytecode = True
from mutate import LIST, ROOT, Judge, Mutation, run  # noqa: E402

LIBRARY = "broker/cluster/libpenstock_replica.a"
SOURCES = [f"broker/cluster/{name}.cc" for name in ("followers", "record_watch", "replica")]


def commands(build):
    """The compiler with the replica's flags, and the command that links its test."""
    lines = subprocess.check_output(["ninja", "-C", build, "-t", "commands", "replica_test"], text=True).splitlines()
    words = shlex.split(next(line for line in lines if "penstock_replica.dir" in line and " -c " in line))
    return words[: words.index("-MD")], [word for word in shlex.split(lines[-1]) if word not in (":", "&&")]


def red_tests(build, texts, arguments, **environment):
    """Those that fail with these texts in place of the tree's files; None if all pass."""
    compiler, link = commands(build)
    with tempfile.TemporaryDirectory(prefix="penstock_mutant_") as name:
        folder = pathlib.Path(name)
        for path, text in texts.items():
            copy = folder / path.relative_to(ROOT)
            copy.parent.mkdir(parents=True, exist_ok=True)
            copy.write_text(text)
        source, compiled, program = folder / "all.cc", folder / "all.o", folder / "test"
        source.write_text("".join(f'#include "{file}"\n' for file in SOURCES))
        link[link.index("-o") + 1] = program
        link[link.index(LIBRARY)] = compiled
        for command in ([*compiler, "-O1", "-g0", "-w", "-iquote", folder, "-c", source, "-o", compiled], link):
            subprocess.run(command, cwd=build, check=True)
        return Judge.red_tests(run([program, *arguments], env={**os.environ, "GTEST_FAIL_FAST": "1", **environment}))


def main():
    build = pathlib.Path(sys.argv[1])
    if red := red_tests(build, {}, ["--gtest_filter=RandomClusterTest.*:ReplicaTest.*"], PENSTOCK_SEEDS="100"):
        return f"red without a mistake: {' '.join(red)}"
    mutations = [Mutation(path) for path in sorted(LIST.glob("cluster_*.txt"))]
    survived = []
    for mutation in mutations:
        program, *arguments = mutation.tests.split()
        if program != "replica_test":
            continue
        red = red_tests(build, mutation.applied(ROOT), arguments)
        print(f"{mutation.name}: {' '.join(red or ['survived'])}", flush=True)
        if red in (None, ["no test ran"]):
            survived.append(mutation.name)
    return f"survived: {' '.join(survived)}" if survived else 0


if __name__ == "__main__":
    sys.exit(main())
