#!/usr/bin/env python3
"""mutate_replica.py BUILD_FOLDER [MUTATION...]: the cluster's simulations find each mistake in the replica's decisions.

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

REPLICA = ["followers", "lineage", "record_watch", "replica"]
# For each test program: the library whose flags are used, the sources in broker/cluster, and the seeds of the unmutated run.
PROGRAMS = {
    "replica_test": ("penstock_replica", REPLICA, 100),
    "cluster_simulation_test": ("penstock_repair", [*REPLICA, "repair/checked_store", "repair/integrity", "repair/succession"], 30),
}


def commands(build, test, library):
    """The compiler with the library's flags, and the command that links the test."""
    lines = subprocess.check_output(["ninja", "-C", build, "-t", "commands", test], text=True).splitlines()
    words = shlex.split(next(line for line in lines if f"{library}.dir" in line and " -c " in line))
    return words[: words.index("-MD")], [word for word in shlex.split(lines[-1]) if word not in (":", "&&")]


def red_tests(build, test, texts, arguments, **environment):
    """Those that fail with these texts in place of the tree's files; None if all pass."""
    library, sources, _ = PROGRAMS[test]
    compiler, link = commands(build, test, library)
    with tempfile.TemporaryDirectory(prefix="penstock_mutant_") as name:
        folder = pathlib.Path(name)
        for path, text in texts.items():
            copy = folder / path.relative_to(ROOT)
            copy.parent.mkdir(parents=True, exist_ok=True)
            copy.write_text(text)
        source, compiled, program = folder / "all.cc", folder / "all.o", folder / "test"
        source.write_text("".join(f'#include "broker/cluster/{file}.cc"\n' for file in sources))
        link[link.index("-o") + 1] = program
        # The first definition wins, so the libraries supply only the rest.
        link.insert(1, compiled)
        link.append("-Wl,--allow-multiple-definition")
        for command in ([*compiler, "-O1", "-g0", "-w", "-iquote", folder, "-c", source, "-o", compiled], link):
            subprocess.run(command, cwd=build, check=True)
        return Judge.red_tests(run([program, *arguments], env={**os.environ, "GTEST_FAIL_FAST": "1", **environment}))


def main():
    build = pathlib.Path(sys.argv[1])
    paths = [LIST / f"{name}.txt" for name in sys.argv[2:]] or sorted(LIST.glob("cluster_*.txt"))
    mutations = [Mutation(path) for path in paths]
    for program, (_, _, seeds) in PROGRAMS.items():
        if not any(mutation.tests.startswith(program) for mutation in mutations):
            continue
        if red := red_tests(build, program, {}, ["--gtest_filter=-TakeoverTest.*"], PENSTOCK_SEEDS=str(seeds)):
            return f"red without a mistake: {' '.join(red)}"
    survived = []
    for mutation in mutations:
        program, *arguments = mutation.tests.split()
        if program not in PROGRAMS:
            continue
        red = red_tests(build, program, mutation.applied(ROOT), arguments)
        print(f"{mutation.name}: {' '.join(red or ['survived'])}", flush=True)
        if red in (None, ["no test ran"]):
            survived.append(mutation.name)
    return f"survived: {' '.join(survived)}" if survived else 0


if __name__ == "__main__":
    sys.exit(main())
