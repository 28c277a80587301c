#!/usr/bin/env python3
"""Plants one mistake after another in a copy of the tree and shows that the tests find it.

A mutation is a file in list/: what it breaks, what must find it, and the edits. Every old text must stand in its file
exactly once, so that a mutation which the code has outgrown is noticed; --check looks for nothing else, and is a test.

    what: a lease's token is not compared
    rules: stale completion
    file: broker/core/dispatch/sessions.cc
    <<<<
    old text
    ====
    new text
    >>>>

`rules` are those of the simulation that may find it. What other tests must find has `tests` instead: a program in
tests/ of the build, and its arguments.

    tests: rocksdb_storage_test --gtest_filter=WalRecoveryTest.*

A Python test is named by `script`: its name in CTest, and a part of the names of its cases.

    script: pull_leases an_old_receipt_is_fenced

The copy is built as the preset dev is, so that nearly all of it comes from ccache, and then only what an edit touches.
What judges is run on the tree as it is first: it must be green, and how long it takes says what a hang is. The quickest
go first, and each ends at the first test that is red.

The table goes to standard output. Exit code 1: the tree itself is red or too slow, a mutation does not fit or build, or
one survived.
"""

import argparse
import datetime
import json
import os
import pathlib
import random
import re
import shutil
import subprocess
import sys
import tempfile
import time

from script_cases import ScriptCases

ROOT = pathlib.Path(__file__).resolve().parents[3]
LIST = pathlib.Path(__file__).resolve().parent / "list"

# A run hangs that takes so many times as long as that of the tree itself, and longer than this.
HANG_TIMES = 10
HANG_SECONDS = 60


class Mutation:
    def __init__(self, path):
        self.name = path.stem
        text = path.read_text()
        self.what = re.search(r"^what: (.*)$", text, re.M).group(1)
        rules = re.search(r"^rules: (.*)$", text, re.M)
        tests = re.search(r"^tests: (.*)$", text, re.M)
        script = re.search(r"^script: (.*)$", text, re.M)
        if [rules, tests, script].count(None) != 2:
            raise ValueError(f"{path}: needs exactly one of rules, tests and script")
        self.rules = rules.group(1).split() if rules else []
        self.tests = tests.group(1) if tests else None
        self.script = script.group(1) if script else None
        self.edits = re.findall(r"^file: (\S+)\n<<<<\n(.*?)\n====\n(.*?)\n?>>>>$", text, re.M | re.S)
        if not self.edits:
            raise ValueError(f"{path}: no edits")

    def applied(self, tree):
        """The texts of the files that it changes, as they become. Raises ValueError if an edit does not fit."""
        texts = {}
        for file, old, new in self.edits:
            path = tree / file
            if not path.is_file():
                raise ValueError(f"there is no {file}")
            text = texts.setdefault(path, path.read_text())
            if text.count(old) != 1:
                raise ValueError(f"the old text stands {text.count(old)} times in {file}")
            texts[path] = text.replace(old, new)
        return texts


def run(command, **options):
    return subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, **options)


class Copy:
    """A copy of the files that git knows, as they are in the working tree, and its build."""

    def __init__(self, folder, jobs):
        self.tree = folder / "tree"
        self.build_dir = self.tree / "build" / "dev"
        self.jobs = jobs
        # What a mistake leaves unused is no error. ccache takes no notice of this, so the copy has what the preset built.
        tolerant = folder / "tolerant"
        tolerant.parent.mkdir(parents=True, exist_ok=True)
        tolerant.write_text('#!/bin/sh\nexec "$@" -Wno-error\n')
        tolerant.chmod(0o700)
        self.environment = {**os.environ, "CCACHE_PREFIX": str(tolerant)}

    def update(self):
        """Only what differs is written, so that the build goes on where it was."""
        files = subprocess.check_output(["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"], cwd=ROOT)
        names = {name for name in files.decode().split("\0") if name and (ROOT / name).is_file()}
        for folder, folders, copies in os.walk(self.tree):
            below = pathlib.Path(folder).relative_to(self.tree)
            if not below.parts and "build" in folders:
                folders.remove("build")
            for gone in [copy for copy in copies if str(below / copy) not in names]:
                (self.tree / below / gone).unlink()
        for name in names:
            target = self.tree / name
            if target.is_file() and target.read_bytes() == (ROOT / name).read_bytes():
                continue
            target.parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(ROOT / name, target)

    def configure(self):
        """None, or what is wrong."""
        result = run(["cmake", "--preset", "dev"], cwd=self.tree)
        return None if result.returncode == 0 else result.stdout

    def build(self, targets):
        """None, or what is wrong."""
        result = run(["cmake", "--build", str(self.build_dir), "-j", str(self.jobs), "--target", *sorted(targets)],
                     env=self.environment)
        return None if result.returncode == 0 else result.stdout


class Judge:
    """What must find a mutation: some tests, or the simulation."""

    def __init__(self, tests, arguments):
        self.tests = tests
        self.targets = [tests.split()[0] if tests else "penstock-sim"]
        self.name = tests or f"{arguments.seeds} worlds of the simulation"
        self.command = tests.split() if tests else ["penstock-sim", "--seeds", str(arguments.seeds), "--jobs", str(arguments.jobs)]
        # A mutation can make the simulation allocate in an endless loop, and exhaust the memory before the timeout.
        self.launcher = [] if tests else ["prlimit", "--core=0", f"--data={arguments.jobs << 30}"]
        self.limit = arguments.timeout  # seconds
        self.seconds = 0  # for the tree as it is

    def judge(self, copy):
        """What is red, and the seed of a world that is; None: nothing is."""
        program = copy.build_dir / ("tests" if self.tests else "bin") / self.command[0]
        try:
            result = run([*self.launcher, str(program), *self.command[1:]], timeout=self.limit,
                         env={**os.environ, "GTEST_FAIL_FAST": "1"})
        except subprocess.TimeoutExpired:
            return ["hangs"], ""
        return (self.red_tests(result), "") if self.tests else self.broken_rules(result)

    @staticmethod
    def red_tests(result):
        if result.returncode == 0:
            # A filter that fits nothing is content with everything.
            return None if re.search(r"\[  PASSED  \] [1-9]", result.stdout) else ["no test ran"]
        failed = sorted(set(re.findall(r"^\[  FAILED  \] ([\w/]+[.][\w/]+)", result.stdout, re.M)))
        return failed or ["crash"]

    @staticmethod
    def broken_rules(result):
        if result.returncode == 0:
            return None, ""
        rules = sorted(set(re.findall(r"^  ([a-z]+): ", result.stdout, re.M)))
        if "NEVER REACHED" in result.stdout:
            rules.append("coverage")
        if result.returncode < 0:
            rules.append("crash")
        seed = re.search(r"--seed (\d+)", result.stdout)
        return rules or ["?"], seed.group(1) if seed else ""

    def judge_tree(self, copy):
        """The tree as it is. None, or what is wrong with it."""
        begin = time.monotonic()
        found, _ = self.judge(copy)
        self.seconds = time.monotonic() - begin
        if found == ["hangs"]:
            return f"the tree itself takes longer than {self.limit} s (--timeout): {self.name}"
        if found is not None:
            return f"the tree itself is red ({self.name}): {' '.join(found)}"
        self.limit = max(HANG_SECONDS, HANG_TIMES * self.seconds)
        return None


class ScriptJudge(Judge):
    """Cases of a Python test."""

    def __init__(self, script: str, cases: ScriptCases, arguments: argparse.Namespace) -> None:
        super().__init__(script, arguments)
        self.cases = cases
        self.targets = cases.targets

    def judge(self, copy: Copy) -> tuple[list[str] | None, str]:
        return self.cases.failures(self.limit), ""


def choose_judges(mutations: list[Mutation], copy: Copy, arguments: argparse.Namespace) -> dict[Mutation, Judge]:
    """Mutations that name the same tests share a judge. Those whose test cannot run here are reported as skipped."""
    shared: dict[str, Judge] = {}
    judges = {}
    for mutation in mutations:
        judge = Judge(mutation.tests, arguments)
        if mutation.script:
            cases = ScriptCases(copy.build_dir, mutation.script)
            if unmet := cases.unmet_requirements(ROOT):
                print(f"SKIPPED: {mutation.name}: {'; '.join(unmet)}")
                continue
            judge = ScriptJudge(mutation.script, cases, arguments)
        judges[mutation] = shared.setdefault(judge.name, judge)
    return judges


class Results:
    """What found each mutation, and when: in a file of the folder."""

    def __init__(self, folder):
        self.path = folder / "results.json"
        self.found = json.loads(self.path.read_text()) if self.path.exists() else {}

    def has(self, mutation):
        return mutation.name in self.found

    def note(self, mutation, found):
        """`found` None: it survived."""
        self.found.pop(mutation.name, None)
        if found:
            self.found[mutation.name] = {"by": found, "on": datetime.date.today().isoformat()}
        self.path.write_text(json.dumps(self.found, indent=1))


def check(mutations):
    bad = 0
    for mutation in mutations:
        try:
            mutation.applied(ROOT)
        except ValueError as problem:
            bad += 1
            print(f"{mutation.name} does not fit: {problem}")
    print(f"{len(mutations) - bad} of {len(mutations)} mutations fit the tree")
    return 1 if bad else 0


def plant(mutation, judge, copy):
    """What finds the mutation, as text, and None if nothing does or it cannot be said; then a sentence."""
    try:
        changed = mutation.applied(copy.tree)
    except ValueError as problem:
        return None, f"**does not fit**: {problem}"
    originals = {path: path.read_text() for path in changed}
    try:
        for path, text in changed.items():
            path.write_text(text)
        if copy.build(judge.targets):
            return None, "**does not build**"
        found, seed = judge.judge(copy)
    finally:
        for path, text in originals.items():
            path.write_text(text)
    if found is None:
        return None, "**survived**"
    if not mutation.rules:
        return ", ".join(f"`{name}`" for name in found[:3]), None
    text = ("rules " if len(found) > 1 else "rule ") + ", ".join(f"`{rule}`" for rule in found)
    if not set(found) & set(mutation.rules):
        text += f" (not {' '.join(mutation.rules)})"
    return text + (f", seed {seed}" if seed else ""), None


def main():
    parser = argparse.ArgumentParser(description="Plants mistakes and shows that the tests find them.")
    parser.add_argument("names", nargs="*", help="only these")
    parser.add_argument("--check", action="store_true", help="only look whether all fit the tree; builds nothing")
    parser.add_argument("--sample", type=int, metavar="N", help="plant N of them, drawn with the current commit as the seed")
    parser.add_argument("--seeds", type=int, default=4000, help="of the simulation")
    parser.add_argument("--jobs", type=int, default=os.cpu_count())
    parser.add_argument("--timeout", type=int, default=1800,
                        help="of the tree as it is, in seconds; a mutation hangs that takes ten times as long as that did")
    parser.add_argument("--folder", help="where the copy is built and kept; default: a temporary folder")
    parser.add_argument("--go-on", action="store_true", help="leave out what was found before, with the same --folder")
    arguments = parser.parse_args()
    if arguments.go_on and not arguments.folder:
        parser.error("--go-on needs the --folder of the run that it goes on with")
    mutations = [Mutation(path) for path in sorted(LIST.glob("*.txt"))]
    if arguments.names:
        unknown = set(arguments.names) - {mutation.name for mutation in mutations}
        if unknown:
            parser.error(f"there is no mutation {', '.join(sorted(unknown))}")
        mutations = [mutation for mutation in mutations if mutation.name in arguments.names]
    if arguments.check:
        return check(mutations)
    if arguments.sample:
        commit = subprocess.check_output(["git", "rev-parse", "HEAD"], cwd=ROOT, text=True)
        mutations = random.Random(commit).sample(mutations, min(arguments.sample, len(mutations)))
        print("the sample:", *(mutation.name for mutation in mutations), flush=True)

    folder = pathlib.Path(arguments.folder or tempfile.mkdtemp(prefix="penstock-mutations-")).resolve()
    copy = Copy(folder, arguments.jobs)
    results = Results(folder)
    if arguments.go_on:
        mutations = [mutation for mutation in mutations if not results.has(mutation)]
    copy.update()
    if wrong := copy.configure():
        print(wrong)
        return 1
    try:
        judges = choose_judges(mutations, copy, arguments)
    except ValueError as problem:
        print(problem)
        return 1
    targets = {target for judge in judges.values() for target in judge.targets}
    wrong = copy.build(targets) if targets else None
    if wrong:
        print(wrong)
        return 1
    # All must be content with the tree itself.
    for judge in dict.fromkeys(judges.values()):
        wrong = judge.judge_tree(copy)
        if wrong:
            print(wrong)
            return 1
        print(f"the tree itself is green after {judge.seconds:.0f} s: {judge.name}", flush=True)

    print("\n| mutation | what | found by | s |\n|---|---|---|---|", flush=True)
    missed = []
    for mutation in sorted(judges, key=lambda mutation: judges[mutation].seconds):
        begin = time.monotonic()
        found, problem = plant(mutation, judges[mutation], copy)
        results.note(mutation, found)
        if found is None:
            missed.append(mutation.name)
        print(f"| {mutation.name} | {mutation.what} | {found or problem} | {time.monotonic() - begin:.0f} |", flush=True)
    if not arguments.folder:
        shutil.rmtree(folder)
    print(f"\n{len(judges) - len(missed)} of {len(judges)} found" + (f"; not: {', '.join(missed)}" if missed else ""))
    return 1 if missed else 0


if __name__ == "__main__":
    sys.exit(main())
